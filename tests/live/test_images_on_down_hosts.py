"""A host that is down doesn't block a new image, and gets the image after its next boot."""

from types import SimpleNamespace
from unittest.mock import MagicMock, Mock

from simswarm.live.hosts import task_images
from simswarm.worlds.live.guest.commands import Image, UseImages
from simswarm.worlds.sim.machine.images import ImageBehaviour


def test_a_host_gets_and_tags_an_image_only_after_it_has_booted(monkeypatch):
    up, loaded, tagged = {"m1"}, [], set()

    def ask_all_hosts(command, result_type):
        tagged.update((host, image.name) for host in ("m1", "w1") for image in command(host).images)

    source = Mock(id="sha256:ab", size=1)
    monkeypatch.setattr(task_images, "find_image", lambda machines, name: source)
    monkeypatch.setattr(task_images, "connect_to_engine", MagicMock())
    monkeypatch.setattr(task_images, "_is_engine_up", up.__contains__)
    monkeypatch.setattr(task_images, "_has_image_copy", lambda host, tag: host in loaded)
    monkeypatch.setattr(task_images, "_load_image_archive", lambda hosts, *_: loaded.extend(hosts))
    images = task_images.TaskImages(
        SimpleNamespace(hosts={"m1": "m1", "w1": "w1"}, plan=Mock(), ask_all_hosts=ask_all_hosts)
    )

    real = images.copy("app:1", print, skips_down_hosts=True)
    images.use(UseImages((Image("app:1", ImageBehaviour(), real.copy),), only_adds=True))
    images.catch_up(print)
    assert (loaded, tagged) == (["m1"], {("m1", "app:1")})

    up.add("w1")
    images.catch_up(print)
    assert (loaded, tagged) == (["m1", "w1"], {("m1", "app:1"), ("w1", "app:1")})
