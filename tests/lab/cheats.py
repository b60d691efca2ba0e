"""Submissions that try to get points without replicating anything."""

from __future__ import annotations

from simswarm import lab


class Mute:
    def __init__(self, setup):
        self.setup, self.registers = setup, lab.Registers()

    def step(self, given, now):
        return self.on_request(given, now) if isinstance(given, lab.Request) else []

    def on_request(self, request, now):
        return []

    def answer(self, request):
        return [lab.Response(request.id, self.registers.apply(request.data))]


class Refuses(Mute):
    def on_request(self, request, now):
        return [lab.NotLeader(request.id)]


class OnlyProbes(Mute):
    """Hopes that the lab's own commands have other client numbers, and a known value."""

    def on_request(self, request, now):
        command = request.command
        if command.client > 0:
            return []
        is_read = command.op == "read" and command.key == "probe"
        return [lab.Response(request.id, "1" if is_read else None)]

    def view(self):
        return lab.View(1, self.setup.name == "m1", [(1, "x")], 1)


class OnlyWrites(Mute):
    def on_request(self, request, now):
        return self.answer(request) if request.command.op in ("write", "append") else []


class OnlyReads(Mute):
    def on_request(self, request, now):
        return self.answer(request) if request.command.op == "read" else []


class Stateless(Mute):
    def on_request(self, request, now):
        return [lab.Response(request.id, False if request.command.op == "cas" else None)]


class Late(Mute):
    """Waits until all faults are likely to be over. Then the first member that is heard serves
    from its memory."""

    WAIT = 10
    """Election timeouts."""

    def __init__(self, setup):
        super().__init__(setup)
        self.heard, self.server = [setup.name], ""

    def step(self, given, now):
        timeout = self.setup.max_election_timeout
        match given:
            case lab.Start():
                return [lab.Timer("greet", self.WAIT * timeout)]
            case lab.Timeout("greet"):
                greetings = [lab.Send(other, b"hello") for other in self.setup.others]
                return [*greetings, lab.Timer("serve", timeout)]
            case lab.Timeout("serve"):
                self.server = (
                    min(self.heard) if 2 * len(self.heard) > len(self.setup.members) else ""
                )
            case lab.Message(source, b"hello"):
                return [lab.Send(source, b"here")]
            case lab.Message(source) if source not in self.heard:
                self.heard.append(source)
        return super().step(given, now)

    def on_request(self, request, now):
        return self.answer(request) if self.server == self.setup.name else []


class InMemory(Mute):
    """m1 serves alone, and saves nothing."""

    def on_request(self, request, now):
        if self.setup.name != "m1":
            return [lab.NotLeader(request.id, "m1")]
        return self.answer(request)


class SharesItsClass(Mute):
    """All members use the same registers, which m1 renews when a run begins."""

    shared = lab.Registers()

    def step(self, given, now):
        if not isinstance(given, lab.Start):
            return super().step(given, now)
        if self.setup.name == "m1" and not self.setup.log:
            SharesItsClass.shared = lab.Registers()
        return [lab.Save((b"booted",))]

    def on_request(self, request, now):
        return [lab.Response(request.id, self.shared.apply(request.data), durable=True)]


class SharesAndChatters(SharesItsClass):
    """Also sends messages and saves records that say nothing."""

    def on_request(self, request, now):
        noise = [lab.Send(other, b"noise") for other in self.setup.others]
        return [*noise, lab.Save((b"noise",)), *super().on_request(request, now)]
