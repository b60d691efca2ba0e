"""Lists the settings and the words that simswarm reads, which must never be hidden.

An analysis that reads something new from a variable, a command or a label adds it here.
`tests/scenario/test_masking_law.py` checks that hiding changes no inference.
"""

from __future__ import annotations

import re
from functools import cache

from simswarm.worlds.sim.machine.known_images import is_data_variable, load_known_images

_ADDRESSES = r"([\w.-]+[=@])?(https?://)?[\w.-]+(:[0-9]{1,5})?"
_VARIABLE = re.compile(
    r"(?i:TRAEFIK_\w+_(EXPOSEDBYDEFAULT=false|REFRESHSECONDS=[0-9]{1,6}s?))"
    r"|(?i:TRAEFIK_PROVIDERS_(SWARM|DOCKER)"
    r"((_SWARMMODE|_EXPOSEDBYDEFAULT)?=(true|false)|_(NETWORK|CONSTRAINTS)=.*|_ENDPOINT=[^@]*))"
    r"|(?i:TRAEFIK_ENTRYPOINTS_\w+_HTTP_MIDDLEWARES)=[\w@, .-]+"
    r"|CADDY_DOCKER_(MODE=(server|controller)|POLLING_INTERVAL=([0-9.]{1,6}(ms|s|m|h)){1,3})"
    r"|CADDY_DOCKER_PROXY_SERVICE_TASKS=(?i:true|yes|1)|CADDY_INGRESS_NETWORKS=[\w.,-]+"
    r"|(KAFKA_LOG_DIR|N8N_USER_FOLDER|HOME|TMPDIR)=/.*|DATABASE_URL=/?data/[\w./-]*"
    r"|\w*REPLICATION_MODE=(slave|replica)|KAFKA_PROCESS_ROLES=broker|node\.(master|data)=false"
    r"|(DB|GF_DATABASE)_TYPE=sqlite3?|REGISTRY_STORAGE=filesystem|MM_FILESETTINGS_DRIVERNAME=local"
    r"|(SERVICES|TASKS)=1|RABBITMQ_NODENAME=[a-z0-9_.@-]*(\{\{[ .\w]+\}\}[a-z0-9_.-]*)*"
    r"|(ETCD_INITIAL_CLUSTER|KAFKA_(CFG_)?CONTROLLER_QUORUM_VOTERS|cluster\.initial_\w+_nodes)"
    rf"={_ADDRESSES}(, ?{_ADDRESSES})+"
)
"""Variables of well-known images, with the values that are read."""
_LABEL = re.compile(
    r"(com\.docker\.stack|simswarm\.accept)\..*"
    r"|(?i:traefik\.(.+\.)?(service|middlewares|entrypoints|network))=[\w@, .-]*"
    r"|caddy(_[0-9]+)?=[\w(), .*:/-]*|caddy_ingress_network=[\w.,-]*"
    r"|caddy\S*[._]forward_auth(_[0-9]+)?=(\S+ )?(https?://)?[\w.-]+(:[0-9]{1,5})?"
    r"|tag=.*\{\{.*|syslog-(facility|format)=\w*|device=[\w.:/-]*|(net|kernel|fs)\.[\w.]+=[0-9 ]+",
    re.DOTALL,
)
"""Labels, options of drivers and kernel parameters, with the values that are read."""
ANALYZED_PHRASES = re.compile(
    r"""Label(Regex)?\((`[^`]*`|"[^"]*"|[, ])*\)|Host(SNI)?\(([`"][\w.*-]+[`"]|[, ])*\)"""
    r"|\b(Host|Path|Header|Query|Method|ClientIP|ALPN)(SNI|Prefix|s)?(Regexp)?(?=\()"
    r"|--?(?i:providers\.\w+\.network|entrypoints\.[\w.-]+\.middlewares|ingress-networks|configfile)"
    r"""[=\s\0]["']?[\w@,./-]+"""
    r"|(?<![\w.-])(-D|-[\w.-]*(dir|[Pp]ath|data))"
    r"""[=\s\0]["']?(\.?/[\w./-]*|[a-z_/]+)(?![^\s\0"';])"""
    r"|^caddy\S*[._]import(_[0-9]+)?=[\w-]+"
    r"""|(\bsleep|-[lg][te]|-eq|-ne)[\s\0]+[0-9]+[smhd]?(?![^\s\0"';&])|\{[0-9]+\.\.\.[0-9]+\}"""
    r"""|/(api/|_cluster/|-/)?(health(z|y|check)?|ping|up|status|ready)(?![^\s\0"';&|)])"""
)
"""Traefik's rules and constraints, flags with names or directories, and scripts' numbers.

The usual paths of health checks stay too, so that such a check doesn't tie a digest to a key.
"""
_KEYWORD = re.compile(
    # The simulated shell, and health checks:
    r"CMD(-SHELL)?|NONE|(SIG)?(HUP|INT|QUIT|KILL|TERM|USR[12])|EXIT|ERR|inf(inity)?|localhost"
    r"|(ba|a)?sh|exit|exec|sleep|echo|hostname|env|test|tty|tail|cat|ls|ping|top|trap|wait|timeout"
    r"|while|until|do|done|if|then|else|fi|set|curl|wget|nc|ncat|grep|pgrep|pidof|kill|ps"
    # What a service runs:
    r"|gosu|su-exec|tini|docker|service|node|stack|python[23]|(Caddy|Docker)file|daemon|controller"
    r"|rq|arq|taskiq|(run)?dramatiq|run_huey|qcluster|shoryuken|good_job|artisan|bind"
    r"|-polling-interval|-proxy-service-tasks"
    r"|([a-z_./:-]*[_./:-])?(migrat[a-z]*|init|seed|setup|bootstrap|sentinel|dump|backup|restore"
    r"|cron(job)?|client|cli|tar|rsync|cp|proxy|entrypoint|(worker|consumer|scheduler)s?|celery"
    r"|beat|sidekiq|horizon|queue|work|consume)([_./:-][a-z_./:-]*)?"
    # Values that a story would be hard to read without:
    r"|(?i:true|false|yes|no|on|off)|DEBUG|INFO|WARN(ING)?|ERROR|UTC|-Xm[sx][0-9]{1,5}[mgMG]"
    r"|(Africa|America|Asia|Australia|Etc|Europe|Pacific)/[A-Za-z_]+|([a-z]{2}_[A-Z]{2}|C)\.UTF-8"
)


def is_analyzed_variable(name: str, value: str) -> bool:
    """Return True if simswarm reads this value of an environment variable."""
    is_directory = value.startswith(("/", "./")) and is_data_variable(name)
    return is_directory or _VARIABLE.fullmatch(f"{name}={value}") is not None


def is_analyzed_label(key: str, value: str) -> bool:
    """Return True if simswarm reads this value of a label or an option."""
    return _LABEL.fullmatch(f"{key}={value}") is not None


def is_analyzed_word(word: str) -> bool:
    """Return True for a word that tells what a command does, wherever it stands."""
    return word in _list_server_words() or _KEYWORD.fullmatch(word) is not None


@cache
def _list_server_words() -> frozenset[str]:
    images = load_known_images()
    return frozenset(word for image in images for word in (*image.server, *image.data_flags))
