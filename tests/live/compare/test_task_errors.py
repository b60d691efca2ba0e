"""A missing image is the same fact, however an engine or its registry words the error."""

import pytest

from simswarm.live.compare.facts import normalize_message


@pytest.mark.parametrize(
    "error",
    [
        "manifest for app:1 not found: manifest unknown",
        "no matching manifest for linux/arm64 in the manifest list entries",
        "pull access denied for app, repository does not exist or may require 'docker login'",
        'failed to resolve reference "registry.example/app:1": registry.example/app:1: not found',
        'Get "https://registry.example/v2/": connect: connection refused',
        'Head "https://registry.example/v2/app/manifests/1": no basic auth credentials',
        "unauthorized: authentication required",
        "error from registry: access forbidden",
    ],
)
def test_a_failed_pull_is_compared_as_a_missing_image(error: str) -> None:
    assert normalize_message(error) == normalize_message("No such image: other:2")


@pytest.mark.parametrize(
    "error",
    [
        'invalid mount config for type "bind": bind source path does not exist: /srv/v2/manifest',
        "network back not found",
        'create data: Get "https://storage.example/v2/": connect: connection refused',
    ],
)
def test_other_rejections_keep_their_text(error: str) -> None:
    assert normalize_message(error) == error
