"""Prepares machines to boot as one new swarm, without a client that creates it."""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.node.credentials import create_swarm_with_managers, encode_credentials


def prepare_swarm(
    configs: Sequence[NodeConfig], entropy: Entropy, now: Instant
) -> list[tuple[NodeConfig, bytes]]:
    """Prepare machines for their first boot as one new swarm.

    Managers in the member list get credentials (the record of the file `identity`), the others a
    join token.
    """
    managers = [config.name for config in configs if config.members]
    own = create_swarm_with_managers(managers, entropy, now)
    new_swarm = own[managers[0]].new_swarm
    assert new_swarm is not None, "founding managers create the swarm"
    ready = []
    for config in configs:
        record = b""
        if config.name in own:
            members = tuple(
                replace(member, node_id=own[member.name].node_id) for member in config.members
            )
            config = replace(config, members=members)
            record = encode_credentials(own[config.name], b"", entropy)
        ready.append((replace(config, join_token=new_swarm.root_ca.token(config.role)), record))
    return ready
