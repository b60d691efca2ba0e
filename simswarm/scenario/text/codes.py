"""Explains the codes of problems: `simswarm check --explain CODE`.

    E0xx  the file can't be read            E1xx  the scenario is wrong
    E16x  a stack file is wrong             E17x  --set and grid paths
    E3xx  right, but can't be run yet       W3xx  the same, as `check` reports it
    W2xx  right, but probably not what is meant
    E4xx  can't be done live                W401  is done in another way (`live check`)

A code is never given another meaning.
"""

from __future__ import annotations

EXPLANATIONS: dict[str, str] = {
    "E001": "The text is not YAML 1.2. Texts that start with >, *, &, !, %, @ or `, and texts with "
    "': ' or ' #' in them, need quotes. Indent with spaces.",
    "E002": "A file can't be read: it doesn't exist, is no file, or is not UTF-8. Paths are "
    "relative to the scenario file.",
    "E003": "A key is in a mapping twice; one of the two would be lost.",
    "E004": "The file must say which version of the format it follows: `simswarm: 1`.",
    "E005": "The file is larger or more deeply nested than any scenario, or its aliases stand for "
    "too much.",
    "E101": "There is no such key here. Unknown keys are errors, so that a slip of the pen is "
    "never passed over. In braces a comma ends a value: quote texts with commas.",
    "E102": "Something that is needed here is missing.",
    "E103": "A value of another kind is expected: a text, a whole number, true or false, a list, "
    "or a mapping of keys and values.",
    "E104": "Only a few words are possible here, and this is none of them.",
    "E105": "The number is larger or smaller than makes sense here.",
    "E110": "This is not written as it must be. A duration needs a unit (30s, 500ms, 1m30s); an "
    "event has one trigger and one action; an expectation has one kind.",
    "E111": "A percentage needs a %: 5%, 0.1%.",
    "E112": "A rate is a number per time: 50/s, 10/m.",
    "E113": "A range has two ends in order: 400ms..900ms, 4m..7m, 1..200; a distribution is "
    "{p50: 2s, p99: 9s}.",
    "E114": "An amount: memory 512m or 4g, processors 2 or 0.5, bandwidth 10mbit, drift 50ppm.",
    "E120": "No event has this id. `after` and `during` name events by their `id`.",
    "E121": "These events wait for each other; none of them can ever fire.",
    "E122": "Two events have the same id, or two expectations or two flows the same name.",
    "E123": "An id is a word of letters, digits, - and _; `end` and `nemesis` are reserved.",
    "E124": "`for` undoes a fault after a time; this action can't be undone that way.",
    "E125": "This key has a meaning only with other kinds of expectations, or inside them.",
    "E126": "The window or moment can't be: it needs an event with `for`, a nemesis, or two "
    "moments in order.",
    "E127": "No flow of `traffic` has this name, or it goes to another service. A flow without "
    "`name` is called after `to` and `via`: web via ingress.",
    "E130": "A target is a node's name, leader, followers, managers, workers, all, minority, "
    "majority, zone=a, labels.KEY==VALUE, running(SERVICE), random(TARGET) or "
    "random(N, TARGET); a container is SERVICE.SLOT.",
    "E131": "The topology is wrong. Names are unique, every node is in one rack or linked to "
    "a switch, and links connect all nodes.",
    "E132": "No node has this name, at the start or after a `join`. Names are like m1 and w2.",
    "E140": "The condition is not a CEL expression: services.web.running >= 3 && time > 30.",
    "E141": "The condition names something that can never exist in this scenario. A name with "
    "dashes is written services['my-web'].",
    "E142": "The condition compares things of different kinds, or is neither true nor false.",
    "E143": "The condition can take too long, or too much memory, to be evaluated.",
    "E150": "docker would refuse this command line: an unknown command or flag, or a value that "
    "isn't what the flag takes.",
    "E160": "docker stack deploy refuses the stack file; the message is docker's.",
    "E161": "The swarm would refuse this service: its name, a constraint, a port or an amount.",
    "E162": "Two stacks have a service of the same name.",
    "E164": "A secret or config can't be: its file can't be read, is empty or too large, or its "
    "name isn't allowed.",
    "E170": "The path names nothing in the scenario. Steps are separated by dots; events and "
    "expectations are named by id or name: events.noise.link.loss.",
    "E171": "A sweep measures kinds or names of its expectations, or a known metric.",
    "E172": "A grid can't vary a variable that holds a secret: journals and tables show its "
    "values.",
    "E180": "No service has this name or alias, at the start or later. The keys of `applications` "
    "are the services' own names, with the prefix of a named stack.",
    "E181": "These services call each other, so that a request would never end.",
    "E182": "The service can't have this role. A proxy is one service with a published port, and "
    "not the flow's `to`. A member of a quorum is no job, and is in one quorum only.",
    "W201": "The expectation can't hold with these settings: an election takes at least "
    "`election_tick` ticks, 10 s with Swarm's defaults.",
    "W202": "An even number of managers tolerates no more failures than one fewer, and splits "
    "into halves of which neither has a quorum.",
    "W203": "The event is due after the end of the run.",
    "W204": "No service or zone has this name, or no node the one in a command's arguments.",
    "W205": "No node satisfies the constraint, or has the log driver: the service's tasks stay "
    "pending. Labels of nodes are written node.labels.KEY.",
    "W206": "All nodes together may run fewer tasks than the service wants, or are too small for "
    "what the stack reserves.",
    "W207": "Without a health check a new task counts as good as soon as it starts: an update "
    "can lose requests, and a broken image isn't noticed.",
    "W208": "`failure_action: rollback` without `monitor` watches a new task for 5 s only.",
    "W209": "The key has no effect: docker or Swarm ignores it.",
    "W210": "The service has one replica, and draining stops it before another one starts.",
    "W211": "`latest`, or no tag, names no version: a later deploy may restart the service "
    "with another image.",
    "W212": "The variable has no value, so it is empty. Give it one with `env` or `env_file` of "
    "the scenario, or with --env TAG=1; or give it a default: ${TAG:-1}.",
    "W213": "The stack needs a network, secret or config that is there already. Name it under "
    "`existing` of `cluster`, or create it by an event; else the deploy fails. Of a volume that no "
    "node has, Docker creates an empty one.",
    "W214": "A file that the scenario names seems private, and bundles hold its content: whoever "
    "gets the bundle can read it. Of secrets they hold a fingerprint only.",
    "W215": "The command will fail: a file that it names can't be read, or the swarm refuses it.",
    "W216": "All requests will fail: from outside they need a port that the service, or its "
    "proxy, publishes in the mode of `via`, from a container a network of the service; a selector "
    "needs a match.",
    "W218": "The failure of one rack, zone, switch or link leaves no majority of the managers "
    "connected: nothing can be scheduled until it is repaired.",
    "W219": "Simulated containers run until something ends them, so a job needs a duration: `job` "
    "or `exit` of its image.",
    "W220": "Networks get their subnets, services their ports and addresses, but nothing travels "
    "on them without `traffic`.",
    "W222": "No service runs this image, so its entry under `images` or `image` has no effect. "
    "Names include registry and tag; there are no patterns.",
    "W225": "The swarm accepts the service, but the engine of each node refuses its containers: "
    "every task is rejected or fails.",
    "W230": "The service can't reach this name: containers resolve only the names on their own "
    "networks, and an image with `listen: never` answers nobody.",
    "W231": "Several services have this name on one network, so a call can reach any of them. "
    "Each service of a named stack has its short name as an alias.",
    "W232": "These `needs` don't work as they seem to: services that need each other may never "
    "come up, and `unhealthy` has no effect where the health check is turned off.",
    "W233": "The service names several members of a quorum, and each of them became a call that "
    "must succeed. Most clients need only one member.",
}
_NOT_YET = {
    "301": "This part of the format can't be run yet.",
    "303": "This expectation can't be judged without `traffic` to the service.",
    "304": "This docker command can't be run yet, or not in a scenario.",
}
for _number, _text in _NOT_YET.items():
    EXPLANATIONS[f"E{_number}"] = f"{_text} The file is right; `check` accepts it."
    EXPLANATIONS[f"W{_number}"] = f"{_text} `run` refuses the file."

CODES: tuple[str, ...] = tuple(sorted(EXPLANATIONS))

LIVE_EXPLANATIONS: dict[str, str] = {
    "E401": "This action changes something that is real in a live run and can't be changed: a "
    "real image, a disk, a clock, how a container ends. `run` simulates it.",
    "E402": "This setting is about a simulated machine or network. A live swarm's nodes are "
    "processes on this machine; use events for faults.",
    "E404": "Added capabilities, sysctls, some ulimits, bind mounts and a volume's driver_opts "
    "give a container power over the machine that runs it. "
    "Pass --allow-privileges only for a file that you trust.",
    "W401": "A live run carries this out in another way than a simulated one, or without effect.",
    "W402": "A live container doesn't get this setting.",
    "W403": "A live run uses real passwords and secrets, and its bundle contains the output of "
    "every docker command.",
    "W404": "The engine doesn't have the image, and nothing is pulled. A small server runs in its "
    "place, and acts out `images` and `applications`: the run tests the swarm, not your program.",
}
"""Codes of `live check`."""


def explain(code: str) -> str | None:
    """Return the meaning of a code, or None if there is no such code."""
    return (EXPLANATIONS | LIVE_EXPLANATIONS).get(code.upper())
