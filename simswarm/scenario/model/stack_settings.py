"""The model for the settings that a stack file can contain under `x-simswarm`."""

from collections.abc import Mapping

from pydantic import Field

from simswarm.scenario.grammar.forms import FrozenModel, ManyOrNone
from simswarm.scenario.grammar.quantities import Text
from simswarm.scenario.model.applications import Application
from simswarm.scenario.model.audit import AuditSettings
from simswarm.scenario.model.images import ImageBehaviour


class StackSettings(FrozenModel):
    """The sections of a scenario that a stack file can contain.

    Every command reads `one_shot`, but only `simswarm audit` reads the others.
    """

    one_shot: ManyOrNone[Text] | None = None
    audit: AuditSettings = AuditSettings()
    applications: Mapping[Text, Application] = Field(default_factory=dict)
    images: Mapping[str, ImageBehaviour] = Field(default_factory=dict)
