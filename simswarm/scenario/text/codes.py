"""Explanations of the error and warning codes, shown by `simswarm check --explain CODE`.

    E0xx  the file can't be read            E1xx  the scenario is invalid
    E16x  a stack file is invalid           E17x  --set and grid paths
    E3xx  valid, but not supported yet      W3xx  the same, as `check` reports it
    W2xx  valid, but probably unintended
    E4xx  not possible in a live run        W401  differs in a live run (`live check`)

Codes are never reused with another meaning.
"""

from __future__ import annotations

EXPLANATIONS: dict[str, str] = {
    "E001": "The file is not valid YAML 1.2. Strings that start with >, *, &, !, %, @ or `, and "
    "strings that contain ': ' or ' #', need quotes. Indent with spaces.",
    "E002": "A file can't be read: it doesn't exist, is not a regular file, or is neither UTF-8 "
    "nor UTF-16 with a byte order mark. Paths are relative to the scenario file.",
    "E003": "A key appears twice in a mapping, so one of its values would be lost.",
    "E004": "The file must declare its format version: `simswarm: 1`.",
    "E005": "The file is too large or too deeply nested, or its YAML aliases expand to too much "
    "data.",
    "E101": "The key is not valid here. Unknown keys are errors, so that a typo is never silently "
    "ignored. Inside braces a comma ends a value: quote strings that contain commas.",
    "E102": "A required key or value is missing.",
    "E103": "The value has the wrong type. The message names the expected type: a string, an "
    "integer, true or false, a list, or a mapping.",
    "E104": "The value is not one of the keywords that this key accepts.",
    "E105": "The value is outside the allowed range.",
    "E110": "The syntax is invalid. A duration needs a unit (30s, 500ms, 1m30s); an event has one "
    "trigger and one action; an expectation has one kind.",
    "E111": "A percentage needs a % sign, such as 5% or 0.1%.",
    "E112": "A rate is a count per time unit: 50/s, 10/m.",
    "E113": "A range is written LOW..HIGH: 400ms..900ms, 4m..7m, 1..200. A distribution is "
    "written {p50: 2s, p99: 9s}.",
    "E114": "The quantity is malformed. Examples: memory 512m or 4g, CPUs 2 or 0.5, bandwidth "
    "10mbit, drift 50ppm.",
    "E120": "No event has this id. `after` and `during` name events by their `id`.",
    "E121": "These events wait for each other; none of them can ever fire.",
    "E122": "Two events have the same id, or two expectations or two flows the same name.",
    "E123": "An id consists of letters, digits, - and _; `end` and `nemesis` are reserved.",
    "E124": (
        "`for` can't revert this action, `heal` names an event that is not a network fault, or a "
        "`backup`, `restore` or `input` is impossible."
    ),
    "E125": "This key can't be combined with the other keys here, or belongs inside the "
    "expectation's mapping.",
    "E126": "The time window or point in time is invalid: it refers to a nemesis that the "
    "scenario doesn't have, or it ends before it begins.",
    "E127": "No flow in `traffic` has this name, or the flow goes to another service. A flow "
    "without `name` is named after its `to` and `via`: web via ingress.",
    "E130": "A target is a node's name, leader, followers, managers, workers, all, minority, "
    "majority, zone=a, labels.KEY==VALUE, running(SERVICE), random(TARGET) or "
    "random(N, TARGET); a container is SERVICE.SLOT.",
    "E131": "The topology is invalid. Names must be unique, every node must be in one rack or "
    "linked to a switch, and the links must connect all nodes.",
    "E132": "No node has this name, at the start or after a `join`. Names are like m1 and w2.",
    "E140": "The condition is not a CEL expression: services.web.running >= 3 && time > 30.",
    "E141": "The condition refers to a name that can never exist in this scenario. A name with "
    "dashes is written services['my-web'].",
    "E142": "The condition compares values of different types, or doesn't evaluate to a boolean.",
    "E143": "Evaluating the condition could take too much time or memory.",
    "E144": "The condition compares a variable with a value that it can never have. States are in "
    "lower case: nodes.w1.status == 'down'. Numbers and booleans have no quotes.",
    "E150": "docker would refuse this command line because of an unknown command or flag, or an "
    "invalid flag value.",
    "E160": "docker stack deploy refuses the stack file; the message is docker's.",
    "E161": "The swarm would refuse this service because its name, a constraint, a port or a "
    "resource amount is invalid.",
    "E164": "A secret or config can't be created: its file is unreadable, empty or too large, or "
    "its name is invalid.",
    "E170": "The path doesn't exist in the scenario. Segments are separated by dots; events and "
    "expectations are selected by id or name: events.noise.link.loss.",
    "E171": "A sweep can measure only the kinds or names of its expectations, or a built-in "
    "metric.",
    "E172": "A grid can't vary the seed, or a value that may be a password, which journals and "
    "tables would show.",
    "E180": "No service has this name or alias, at the start or later. The keys of `applications` "
    "are the services' own names, with the prefix of a named stack.",
    "E181": "These services call each other in a cycle, so a request would never complete.",
    "E182": "The service can't have this role. A proxy must be a single service with a published "
    "port, other than the flow's `to`. A quorum member can't be a job, and can belong to only one "
    "quorum.",
    "E183": "No service uses a network of this name. Write the name that `docker network ls` "
    "shows, with the prefix of a named stack, or `any`.",
    "W201": "The deadline is too short for an election after the leader crashes. Followers wait "
    "at least `election_tick` - `heartbeat_tick` - 1 ticks, 8 s with Swarm's defaults, "
    "because their timers start at the last heartbeat. Only earlier faults, a fast clock "
    "or a transfer of leadership can shorten this.",
    "W202": "An even number of managers tolerates no more failures than one manager fewer, and an "
    "even split leaves neither half with a quorum.",
    "W203": "The event is scheduled after the end of the run.",
    "W204": "The scenario refers to a service or zone that doesn't exist, or a command's "
    "arguments refer to a node that doesn't exist.",
    "W205": "No node satisfies the constraint, or has the log driver: the service's tasks stay "
    "pending. Labels of nodes are written node.labels.KEY. Or the constraint excludes an ID or IP "
    "address that no simulated node has.",
    "W206": "The nodes can't run all replicas of the service, or don't have the capacity for the "
    "stack's reservations.",
    "W207": "Without a health check, a new task is considered healthy as soon as it starts: an "
    "update can lose requests, and a broken image goes undetected.",
    "W208": "`failure_action: rollback` without `monitor` monitors a new task for only 5 s.",
    "W209": "The key has no effect: docker or Swarm ignores it.",
    "W210": "The service has one replica, and draining stops it before another one starts.",
    "W211": "An image with the tag `latest`, or without a tag, is not pinned to a version: a "
    "later deploy may restart the service with another image.",
    "W212": "The variable has no value, so it is empty. Give it one with `env` or `env_file` of "
    "the scenario, or with --env TAG=1; or give it a default: ${TAG:-1}.",
    "W213": "The stack needs an existing network, secret or config. List it under "
    "`cluster.existing`, or create it in an event; otherwise the deploy fails. If an external "
    "volume is missing on a node, Docker creates an empty volume.",
    "W214": "The scenario refers to a file that appears to be private. Bundles may include "
    "parts of it, which anyone who receives the bundle can read. For secrets, bundles include only "
    "a fingerprint.",
    "W215": "The command will fail: a file that it names can't be read, or the swarm refuses it.",
    "W216": "All requests will fail. External requests need a port that the service, or its "
    "proxy, publishes in the mode given by `via`. Requests from a container need a network shared "
    "with the service. A selector must match a service.",
    "W218": "A rack, zone, switch or link is a single point of failure: without it the managers "
    "lose their quorum, and nothing can be scheduled until it is repaired.",
    "W219": "A job whose command isn't interpreted needs a duration: set "
    "`job` or `exit` for its image.",
    "W220": "Networks are assigned subnets, and services are assigned ports and addresses, but no "
    "requests are simulated without `traffic`.",
    "W222": "No service runs this image, so its entry under `images` or `image` has no effect. "
    "Names include registry and tag; there are no patterns.",
    "W225": "The swarm accepts the service, but the engine of each node refuses its containers: "
    "every task is rejected or fails.",
    "W226": "The image's declared `memory` exceeds the service's memory limit, or the memory of "
    "every node on which the service may run: the kernel will kill its containers.",
    "W227": "No stack or command uses this variable, so setting it has no effect. Check its name.",
    "W228": "The setting has no effect: a spread preference must name a label and needs the "
    "strategy `spread`, and `between_zones` needs nodes in several zones.",
    "W230": "The service can't reach this name: containers resolve only the names on their own "
    "networks, and a service that starts no server accepts no connections.",
    "W231": "Several services have this name on one network, so a call can reach any of them. "
    "Each service of a named stack has its short name as an alias.",
    "W232": "These `needs` won't work as intended: services that need each other may never start, "
    "and `unhealthy` has no effect if the health check is disabled.",
    "W233": "The service refers to several members of a quorum, and a required call was inferred "
    "for each of them. Most clients need only one member.",
    "W234": "A part of a proxy's configuration wasn't read or understood, so it may hide a route "
    "or a guard. A run is undecided if a service that it may lead to is down, until the proxy has "
    "`calls`.",
    "W240": "Nothing names the network on which Traefik reaches this service. At each poll, "
    "Traefik takes each task's address on a random network, including `ingress`, and requests to "
    "an address that it can't reach time out.",
    "W241": "Traefik can't reach the service on the network that is named, or on any network. The "
    "name must be the one that `docker network ls` shows, with the stack's prefix.",
    "W242": "Traefik needs a manager's Docker API to list services. On a worker's socket, without "
    "a socket, with an endpoint that doesn't exist, or in a version that is too old for the "
    "engine, it has no routes.",
    "W243": "The proxy creates no route from these labels. Traefik's Swarm provider reads only the "
    "labels under `deploy`, and needs one with the service's port. Labels of containers count on "
    "only one node. Caddy needs its plugin, a socket, and the full name of the network.",
    "W250": "Two servers can use one data directory at the same time: during a start-first "
    "update, as replicas, or as two services. This damages the data, or the second server exits.",
    "W251": "The service has a volume, but not where its program stores data, so each new task "
    "starts empty. A mount of a parent directory doesn't help if the image declares a VOLUME.",
    "W252": "The program lists services or nodes through the Docker socket, and only a manager "
    "responds to these requests.",
}
_NOT_YET = {
    "301": "This part of the scenario format is not supported yet.",
    "303": "This expectation can't be evaluated without `traffic` to the service.",
    "304": "This docker command is not supported yet, or can't be used in a scenario.",
}
for _number, _text in _NOT_YET.items():
    EXPLANATIONS[f"E{_number}"] = f"{_text} The file is valid; `check` accepts it."
    EXPLANATIONS[f"W{_number}"] = f"{_text} `run` refuses the file."


LIVE_EXPLANATIONS: dict[str, str] = {
    "E401": "A live run can't perform this action, because it can't manipulate a real image, disk "
    "or clock, control how a container exits, or restore a config. Use `run` to simulate it.",
    "E402": "This setting applies only to a simulated machine or network. The nodes of a live "
    "swarm are processes on this machine; use events to inject faults.",
    "E404": "Added capabilities, sysctls, some ulimits, bind mounts and a volume's driver_opts "
    "give a container privileged access to its host. Pass --allow-privileges only for a file that "
    "you trust.",
    "E405": "Every host runs the same image: the local engine's, or else the one on which other "
    "machines agree. It must be built for the architecture of every machine.",
    "W401": "In a live run, this behaves differently than in a simulation, or has no effect.",
    "W402": "This setting is not applied to live containers.",
    "W403": "A live run uses real passwords and secrets, and its bundle contains the output of "
    "every docker command.",
    "W404": "The engine doesn't have the image, and images are never pulled. A stub server runs "
    "instead, and behaves as `images` and `applications` describe: the run tests the swarm, not "
    "your program.",
}
"""Explanations of the error and warning codes of `simswarm live check`."""


def explain_code(code: str) -> str | None:
    """Return the meaning of a code, or None if there is no such code."""
    return (EXPLANATIONS | LIVE_EXPLANATIONS).get(code.upper())
