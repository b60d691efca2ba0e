"""The command line prints the alternative to an unsupported feature."""

import pytest
import typer

from simswarm.cli.exits import handle_errors
from simswarm.swarm.base.errors import Unsupported


def test_an_unsupported_feature_is_reported_with_its_hint(capsys):
    @handle_errors
    def command():
        raise Unsupported("plugins aren't supported", "use a local volume")

    with pytest.raises(typer.Exit):
        command()
    assert "plugins aren't supported; use a local volume" in capsys.readouterr().err
