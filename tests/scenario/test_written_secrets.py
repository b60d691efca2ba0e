"""A value is hidden if its name says so, however it is attached or quoted."""

from __future__ import annotations

import base64
import json
import re
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import simswarm
from simswarm.runner.fork import fork_scenario
from simswarm.scenario.loading.event_strings import Text
from simswarm.scenario.loading.load import check, load_locked, load_scenario, read_scenario
from simswarm.scenario.loading.option_mask import mask_event, mask_setting
from simswarm.scenario.loading.secret_mask import SecretMask
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.programs.inference import infer_applications
from simswarm.scenario.programs.traefik.settings import extract_provider_options
from simswarm.scenario.secret_key import SecretKey
from simswarm.scenario.text.settings import parse_setting
from simswarm.swarm.model.secrets_configs import CONFIG_SIZE_LIMIT

NAMES = ["password", "DB_PASSWORD", "smtp_password", "apiKey", "client_secret", "auth-token"]
QUOTED = [
    'serve --{name} "{value}"',
    "serve --{name}='{value}'",
    "{name}='{value}' pg_dump -h db",
    'export {name}="{value}"; serve',
    'sh -c "serve --{name} \\"{value}\\""',
    '{{"user": "me", "{name}": "{value}"}}',
    '{{"db":{{"{name}":"{value}"}}}}',
    'echo "{{\\"{name}\\": \\"{value}\\"}}"',
    "rails['{name}'] = '{value}'",
    "['{name}' => '{value}']",
    "define('DB_PASSWORD', '{value}');",
    "<db><{name}>{value}</{name}></db>",
    "db:\n  {name}: {value}\n  port: 5432\n",
    "[db]\r\n{name} = {value}\r\n",
    "db:\n  {name}: |\n    {value}\n  port: 5432\n",
    "passwords:\r\n  - {value}\r\n\r\n  # older\r\n  - '{value}2'\r\nport: 5432\r\n",
    '{{"api_keys": ["{value}", "{value}2"]}}',
]
WORDS = [
    "serve --{name} {value}",
    "serve -{name} {value} --fast",
    "serve -Ddb.{name}={value}",
    "{{user: me, {name}: {value}}}",
    "tokens: [{value}, {value}2]",
    "curl -H 'Authorization: Bearer {value}' api",
    'curl -H "X-Api-Key: {value}" api',
    "post https://hooks.slack.com/services/T0/B0/{value}",
    "connect postgres://me:{value}@db/shop",
    "admin:$apr1$salt${value}",
]
IN_FILES = [
    "{name}={value}\n",
    "# {name} = {value}\n",
    "# the old {name}: {value}\n",
    '<property name="{name}" value="{value}"/>\n',
    "location / {{ proxy_set_header X-Api-Key {value}; proxy_pass http://api; }}\n",
    "port 6379\nrequirepass {value}\n",
    "  stats auth admin:{value}\n",
    'proxy_set_header Authorization "Basic {value}";\n',
    "-----BEGIN PRIVATE KEY-----\n{value}\n-----END PRIVATE KEY-----\n",
]
words = st.text("abcXYZ019", max_size=8).map(lambda tail: f"tulip{tail}")
phrases = st.text("ab Z9,;=@:&é", max_size=8).map(lambda middle: f"tulip{middle}tulip")


def fill(forms, values):
    return st.builds(str.format, st.sampled_from(forms), name=st.sampled_from(NAMES), value=values)


texts = fill(QUOTED, phrases) | fill(WORDS, words)


@pytest.fixture(autouse=True, scope="module")
def project(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(tmp_path_factory.mktemp("project"))
        yield


def build(web, config=None, **keys):
    stack = {"services": {"web": {"image": "w:1", **web}}}
    if config is not None:
        Path("app.conf").write_bytes(config.encode())
        stack["services"]["web"].setdefault("configs", ["app"])
        stack["configs"] = {"app": {"file": "app.conf"}}
    return {"simswarm": 1, "cluster": {"managers": 1, "workers": 0}, "stack": stack, **keys}


def get_config(scenario):
    return scenario.stack[0].config.configs[0][1].data


def assert_hidden(scenario):
    lock = format_locked_scenario(scenario)
    embedded = map(base64.b64decode, re.findall(r"base64: \"?([\w+/=]+)", lock))
    assert "tulip" not in lock + repr(list(embedded))
    assert format_locked_scenario(load_locked(lock)) == lock


@given(texts, st.sampled_from(["command", "environment", "labels", "event"]))
def test_a_named_value_is_hidden_in_every_text(text, place):
    escaped = text.replace("$", "$$")
    data = {
        "command": build({"command": ["sh", "-c", escaped]}),
        "environment": build({"environment": {"SETTINGS": escaped}}),
        "labels": build({"labels": {"note": escaped}}),
        "event": build({}, events=[{"at": "1s", "update": {"service": "web", "env": {"A": text}}}]),
    }[place]
    assert_hidden(load_scenario(data))


@settings(max_examples=60)
@given(texts | fill(IN_FILES, words))
def test_a_config_changes_exactly_if_its_password_does(text):
    first, same, other = (
        load_scenario(build({}, content))
        for content in (text, text, text.replace("tulip", "tulips"))
    )
    assert_hidden(first)
    assert get_config(first) == get_config(same) != get_config(other)


@pytest.mark.parametrize(
    "named",
    [
        {"command": "redis-server --requirepass tulip-7"},
        {"command": ["redis-server", "--requirepass", "tulip-7"]},
        {"labels": {"note": "password=tulip-7"}},
        {"environment": {"DB_PASSWORD": "tulip-7"}},
    ],
)
def test_a_secret_is_also_hidden_where_no_name_marks_it(named):
    check = {"healthcheck": {"test": "redis-cli -a tulip-7 ping"}}
    update = {"at": "1s", "docker": "service update --health-cmd 'redis-cli -a tulip-7 info' web"}
    assert_hidden(load_scenario(build(check | named, "db:5432:*:me:tulip-7\n", events=[update])))


def test_an_error_in_a_scenario_hides_the_secrets_of_its_stack_files():
    Path("stack.yml").write_text("services: {db: {image: db, command: db --password tulip-7}}")
    event = "{at: 1s, docker: service update --helth-cmd 'ping -a tulip-7' db}"
    _, (problem,) = read_scenario(f"simswarm: 1\nstack: stack.yml\nevents: [{event}]", {})
    assert "ping -a *******" in problem.text()


@pytest.mark.parametrize("mistake", ["helthcheck: 1", "container_name: a"])
@pytest.mark.parametrize("file", ["stack.yml", "simswarm: 1\nstack: stack.yml"])
def test_the_excerpt_of_a_problem_hides_a_private_word(file, mistake):
    web = f"{{image: db, command: [db, -a, Tulip$$x7], {mistake}}}"
    Path("stack.yml").write_text(f"services: {{db: {web}}}")
    assert "-a, *********]" in check(file)[0].text()


@pytest.mark.parametrize("web", ["{image: db, comand: db -pTulip77}", "{command: db Tulip77, ]"])
def test_an_excerpt_hides_a_likely_password_in_a_broken_stack(web):
    Path("stack.yml").write_text(f"services: {{db: {web}}}")
    assert "Tulip" not in check("stack.yml")[0].text()


@settings(max_examples=200)
@given(
    st.text("aZ7 :@$=,/-&\"'{}h", max_size=14), st.sampled_from(["command", "variable", "label"])
)
def test_a_masked_text_has_nothing_more_to_mask(text, role):
    masked = SecretMask(SecretKey()).convert(Text(role, "", (text,)))
    assert SecretMask(SecretKey.generate()).convert(Text(role, "", masked)) == masked


def test_a_config_stays_unchanged_if_a_release_drops_the_variable_with_its_password():
    data = build({"environment": {"DB_PASSWORD": "tulip-7"}}, "db:5432:*:me:tulip-7\n")
    release = build({"environment": {"DB_PASSWORD": "tulip-8"}}, "db:5432:*:me:tulip-7\n")["stack"]
    scenario = load_scenario(data | {"events": [{"at": "1s", "deploy": {"stack": release}}]})
    assert scenario.events[0].deploy.stack.config.configs[0][1].data == get_config(scenario)


@pytest.mark.parametrize("as_list", [False, True])
@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("traefik.http.middlewares.a.basicauth.users", "me:{SHA}tulip=,you:$$2y$$05$$Tulip"),
        ("traefik.http.middlewares.a.headers.customrequestheaders.Authorization", "Basic tulip"),
    ],
)
def test_the_credentials_in_traefiks_labels_are_hidden(key, value, as_list):
    labels = [f"{key}={value}"] if as_list else {key: value}
    scenario = load_scenario(build({"deploy": {"labels": labels}}))
    assert re.fullmatch("hidden-[0-9a-f]{6}", dict(scenario.services[0].labels)[key])


def test_the_config_of_a_command_is_masked():
    Path("new.conf").write_text("password = tulip\n")
    assert_hidden(
        load_scenario(build({}, events=[{"at": "1s", "docker": "config create new new.conf"}]))
    )


def test_a_config_keeps_only_its_size_and_a_fingerprint():
    text = "db:5432:*:me:tulip\n" * 3
    scenario = load_scenario(build({}, text))
    assert_hidden(scenario)
    assert "base64" not in format_locked_scenario(scenario)
    assert len(get_config(scenario)) == len(text)


@pytest.mark.parametrize(
    ("action", "running"),
    [
        ('{{ .Task.Slot }} {{- if eq (env "A") "tulip7" }} tulip {{ end }}', 1),
        ("{{/* tulip7 */}}", 1),
        ('{{ secret "absent" }}', 0),
        ("{{ .Task.Absent }}", 0),
        ("{{ tulip", 0),
    ],
)
def test_a_template_keeps_only_its_syntax(action, running):
    data = build({}, f"a: tulip\nb: '{action}'\n", until="4s")
    data["stack"]["configs"]["app"]["template_driver"] = "golang"
    assert_hidden(load_scenario(data))
    assert simswarm.run(data).result["services"]["web"]["running"] == running


def test_a_client_reads_the_real_config_and_finds_a_service_by_its_real_label():
    web = {"command": ["sh", "-c", "cat /app; sleep 99"], "deploy": {"labels": {"team": "Blue1"}}}
    Path("app.yml").write_text(json.dumps(build(web, "me:tulip\n")["stack"]))
    swarm = simswarm.Cluster(1, 0, stack="app.yml", begin="converged")
    assert "me:tulip" in swarm.docker("service logs web")
    assert base64.b64encode(b"me:tulip\n").decode() in swarm.docker("config inspect app")
    assert "web" in swarm.docker("service ls --filter label=team=Blue1")


@pytest.mark.parametrize("command", ["stack deploy -c app.yml a", "service create -e PIN a:1"])
def test_a_session_masks_a_variable_of_its_scenario_when_it_is_first_used(command):
    stack = {"services": {"a": {"image": "a:${TAG}", "environment": ["PIN"]}}}
    Path("app.yml").write_text(json.dumps(stack))
    swarm = simswarm.Cluster.load(build({}, env={"PIN": "tulip7", "TAG": "Blue1"}))
    swarm.docker(command)
    swarm.advance("3s")
    assert ("a:Blue1" in swarm.docker("service ls")) == command.startswith("stack")
    run = swarm.finish()
    assert "tulip" not in run.lock() + repr(run.trace)
    assert simswarm.run(run.lock()).digest == run.digest


@pytest.mark.parametrize(
    ("path", "codes"),
    [("env.PIN", ["E172"]), ("env.TAG", []), ("stack.services.web.command", ["E172"])],
)
def test_a_grid_may_vary_an_image_but_nothing_private(path, codes):
    web = {"image": "w:${TAG}", "environment": ["PIN"]}
    data = build(web, env={"PIN": "1", "TAG": "1"}, sweep={"grid": {path: ["Tulip1", "Tulip2"]}})
    assert [problem.code for problem in read_scenario(json.dumps(data), {})[1]] == codes


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("traefik.toml", "[providers.swarm]\nnetwork = 'edge'\n[metrics]\npassword = 123456\n"),
        ("traefik.yml", "providers:\n  swarm: {network: edge}\nmetrics:\n  token: 123456\n"),
    ],
)
def test_traefik_reads_the_same_options_from_a_masked_config(path, text):
    scenario = load_scenario(build({}, text))
    masked, real = (
        extract_provider_options(path, t) for t in (get_config(scenario), text.encode())
    )
    assert b"123456" not in get_config(scenario)
    assert masked == real is not None
    assert_hidden(scenario)


def test_a_masked_config_of_a_proxy_has_the_same_routes():
    text = """server { location / {
        proxy_set_header Authorization "Basic tulip";
        proxy_pass http://me:tulip@db:80;
    } location /auth {
        proxy_pass http://auth;
    } }"""
    mount = {"source": "app", "target": "/etc/nginx/conf.d/app.conf"}
    data = build({"image": "nginx:1", "ports": ["80:80"], "configs": [mount]}, text)
    data["stack"]["services"] |= {"db": {"image": "d:1"}, "auth": {"image": "a:1"}}
    real = read_scenario(json.dumps(data), {}, keep_secrets=True)[0].scenario
    masked = load_locked(format_locked_scenario(load_scenario(data)))
    assert_hidden(masked)
    assert masked.stack[0].proxy_configs == real.stack[0].proxy_configs
    assert masked.stack[0].proxy_configs["web"].upstreams
    assert infer_applications(masked).applications == infer_applications(real).applications


@pytest.mark.slow
def test_a_config_at_the_size_limit_stays_valid():
    text = "password = tulip\n".ljust(CONFIG_SIZE_LIMIT - 1, "#")
    assert len(get_config(load_scenario(build({}, text)))) == len(text)


@pytest.mark.parametrize(("password", "failed"), [("tulip", set()), ("cedar", {1})])
def test_docker_refuses_to_change_only_the_password_of_a_config(password, failed):
    data = build({}, "password = tulip\n", until="5s")
    Path("next.conf").write_text(f"password = {password}\n")
    later = {**data["stack"], "configs": {"app": {"file": "next.conf"}}}
    events = [
        {"at": "0s", "deploy": {"shop": data["stack"]}},
        {"at": "3s", "deploy": {"shop": later}},
    ]
    assert simswarm.run(data | {"stack": None, "events": events}).failed_events == failed


@pytest.mark.parametrize(
    "text",
    [
        "stack.services.web.environment={PASSWORD: a tulip$$x, KEY: '${KEY}'}",
        "stack.services.web.environment=[PASSWORD=a tulip, URL=redis://me:tulip@db]",
        "stack.services.web.command=[serve, --token, a tulip]",
        'stack.services.web.labels={traefik.a.basicauth.users: "me:tulip"}',
    ],
)
def test_a_masked_setting_gives_the_same_scenario(text):
    real = load_scenario(build({}), dict([parse_setting(text)]))
    masked = mask_setting(text, real)
    assert "tulip" not in masked
    assert load_scenario(build({}), dict([parse_setting(masked)])).services == real.services


@given(
    st.sampled_from(["tulipan", "tulip-7", "tulip$$7", "tulip7+x"]),
    st.sampled_from(
        [
            "stack.services.web.command=cli -a {}",
            "stack.services.web.command=[mysql, -p{}]",
            "stack.services.web.environment.ARGS=-a {}",
            "stack.services.web.healthcheck={{test: 'curl -u me:{} db'}}",
            "events=[{{at: 1s, docker: service update --health-cmd 'cli -a {}' web}}]",
            "events=[{{at: 1s, update: {{service: web, command: [cli, -a, '{}']}}}}]",
        ]
    ),
)
def test_a_setting_hides_a_secret_that_has_its_name_elsewhere(password, form):
    data = build({"environment": {"DB_PASSWORD": password}})
    text = form.format(password if form.startswith("stack") else password.replace("$$", "$"))
    real = load_scenario(data, dict([parse_setting(text)]))
    masked = mask_setting(text, real)
    assert "tulip" not in masked
    repeated = load_scenario(data, dict([parse_setting(masked)]))
    assert format_locked_scenario(repeated) == format_locked_scenario(real)


def test_a_setting_keeps_a_name_that_equals_a_password():
    text = "stack.services.web.image=postgres"
    data = build({"environment": {"DB_PASSWORD": "postgres"}})
    assert mask_setting(text, load_scenario(data, dict([parse_setting(text)]))) == text


@pytest.mark.parametrize(
    "text",
    [
        "update: {service: web, env: {PASSWORD: a tulip$X, URL: 'redis://me:tulip@db'}}",
        "docker: service update --env-add DB_PASSWORD=tulip web",
        "docker: service update --env-add 'DB_PASSWORD=a tulip' web",
        "docker: service create --name a a:1 serve --token tulip",
    ],
)
def test_a_masked_event_gives_the_same_fork(text):
    scenario = load_scenario(build({}))
    masked = mask_event(text, scenario)
    assert "tulip" not in masked
    real, repeated = (fork_scenario(scenario, 1, [event]).events[0] for event in (text, masked))
    assert real.model_dump() == repeated.model_dump()


@pytest.mark.parametrize(
    "text",
    [
        "scale: {auth: 3}",
        "docker: swarm join --token SWMTKN-1-a m1",
        "docker: service scale auth=3",
    ],
)
def test_an_event_without_a_secret_is_repeated_as_written(text):
    assert mask_event(text, load_scenario(build({}))) == text


@pytest.mark.parametrize("flag", ["--health-cmd ", "-health-cmd="])
def test_a_fork_hides_a_secret_of_its_scenario(flag):
    scenario = load_scenario(build({"command": "db --password tulipan"}))
    event = f"docker: service update {flag}'login tulipan' web"
    assert "tulip" not in mask_event(event, scenario)
    assert_hidden(fork_scenario(scenario, 0, [event]))
