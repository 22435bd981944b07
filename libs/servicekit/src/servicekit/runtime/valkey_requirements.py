"""Checks that a Valkey server has what the services need of it (docs/kubernetes.md).

Settings are read from INFO, because managed services often disable CONFIG. Nothing is written.
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from redis import Redis, RedisError, ResponseError

from servicekit.runtime.valkey import client_for
from servicekit.runtime.valkey_names import SERVICE_KEY

TIMEOUT_SECONDS = 1.0
# Flags of scripts, such as allow-oom, exist since Redis 7.0. Every Valkey passes, because it reports the version 7.2.
REDIS_MAJOR_MIN = 7
# One command of each kind that the services use, to check the ACLs. They never run, so the arguments only have to be well-formed.
# KEY stands for any key that the services use.
_NEEDED = (
    *("INFO", "MULTI", "TIME", "SCAN 0", "EVALSHA 0 0", "SCRIPT LOAD 0"),
    *(f"{command} KEY" for command in ("GET", "UNLINK", "WATCH", "HGETALL", "SUBSCRIBE")),
    *(f"{command} KEY 0" for command in ("SET", "PUBLISH", "BLPOP")),
    *(f"{command} KEY 1 1" for command in ("HSET", "ZADD")),
    *("RENAME KEY KEY", "XADD KEY * 1 1"),
)
# Returns the commands in ARGV that the user may not run, without running them. `pcall` catches a renamed or disabled command.
_REFUSED = """#!lua flags=no-writes
local refused = {}
for _, line in ipairs(ARGV) do
    local words = {}
    for word in line:gmatch('%S+') do table.insert(words, word) end
    local is_known, is_allowed = pcall(redis.acl_check_cmd, unpack(words))
    if not (is_known and is_allowed) then table.insert(refused, words[1]) end
end
return refused
"""


def _wrong_settings(info: Mapping[str, Any]) -> list[str]:
    faults = []
    if (policy := info.get("maxmemory_policy", "noeviction")) != "noeviction":
        faults.append(
            f"Valkey has maxmemory-policy {policy}, and would evict parts of lists or revoked tokens; set it to noeviction"
        )
    if info.get("cluster_enabled"):
        faults.append("Valkey runs in cluster mode, which refuses the board's scripts; use a server with cluster-enabled no")
    version = info.get("redis_version", "")
    major = str(version).partition(".")[0]
    if major.isdecimal() and int(major) < REDIS_MAJOR_MIN:
        faults.append(f"the server is Redis {version}; use Valkey, or Redis {REDIS_MAJOR_MIN} or newer")
    return faults


def wrong_settings(url: str) -> list[str]:
    """Return the server's unsafe settings, each with its fix. The list is empty if the server cannot be asked."""
    with suppress(RedisError), client_for(url, TIMEOUT_SECONDS) as client:
        info: Any = client.info()
        return _wrong_settings(info)
    return []


def examine(client: Redis) -> tuple[list[str], list[str]]:
    """Return all faults and warnings, each with its fix. Faults must be fixed. Raises RedisError in an outage."""
    try:
        info: Any = client.info()
    except ResponseError as error:
        return [f"Valkey refuses INFO, by which the board sees when it is full; allow it ({error})"], []
    if faults := _wrong_settings(info):
        return faults, []
    if info.get("role", "master") != "master":
        faults.append("VALKEY_URL names a replica; name the primary, or its Sentinels with redis+sentinel://")
    needed = [line.replace("KEY", SERVICE_KEY) for line in _NEEDED]
    try:
        # Only a purge (the erasing of deleted data from all files) needs the two BG commands, so they cause just a warning.
        refused: Any = client.eval(_REFUSED, 0, *needed, "BGSAVE", "BGREWRITEAOF")
    except ResponseError as error:
        return [*faults, f"Valkey refuses Lua scripts; allow EVAL ({error})"], []
    names = [name.decode() for name in refused]
    if required_names := [name for name in names if not name.startswith("BG")]:
        faults.append(f"Valkey refuses {', '.join(required_names)}; give the user the ACL rules ~* &* +@all -@dangerous +info")
    return faults, _warnings(info, [name for name in names if name.startswith("BG")])


def _warnings(info: Mapping[str, Any], refused_for_purge: list[str]) -> list[str]:
    warnings = []
    if "maxmemory_policy" not in info:
        warnings.append("Valkey does not tell its maxmemory-policy; make sure that it is noeviction")
    if not info.get("maxmemory"):
        warnings.append("Valkey has no maxmemory, so old posts never leave it; set one below the memory of its machine")
    if not info.get("aof_enabled"):
        warnings.append(
            "Valkey has no append-only file, so after a restart the lists are rebuilt from the log; set appendonly yes"
        )
    if refused_for_purge:
        warnings.append(
            f"Valkey refuses {' and '.join(refused_for_purge)}, so a purge fails if Valkey has files or replicas; "
            "allow that, or turn persistence and replication off"
        )
    return warnings
