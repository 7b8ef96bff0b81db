# SPDX-License-Identifier: MIT
"""How long a lock and its release keep the server's one thread busy."""
import functools
import shutil
import statistics

from tools import Bench, Tool

TAKE = """
local lock, holder, queue, index, log, counts = unpack(KEYS)
local time = redis.call('TIME')
local fence = string.format('%.0f', time[1] * 1000000 + time[2])
if redis.call('EXISTS', queue) == 1 or not redis.call('SET', lock, ARGV[1], 'NX', 'PX', '15000') then return 0 end
redis.call('HSET', holder, 'fence', fence, 'who', ARGV[1] .. ' ' .. ARGV[2])
redis.call('PEXPIRE', holder, '3600000')
redis.call('ZADD', index, string.format('%.0f', time[1] * 1000 + 15000), lock)
redis.call('XADD', log, 'MAXLEN', '~', '10000', '*', 'event', 'acquired', 'key', lock, 'details', ARGV[2], 'fence', fence)
return redis.call('HINCRBY', counts, 'acquired', '1')
"""
GIVE = """
local lock, holder, queue, index, log, counts = unpack(KEYS)
if redis.call('GET', lock) ~= ARGV[1] or redis.call('EXISTS', queue) == 1 then return 0 end
redis.call('DEL', lock)
redis.call('HDEL', holder, 'who')
redis.call('ZREM', index, lock)
redis.call('XADD', log, 'MAXLEN', '~', '10000', '*', 'event', 'released', 'key', lock, 'details', ARGV[2], 'held', '1')
return redis.call('HINCRBY', counts, 'released', '1')
"""
KEYS = [f"lean:{name}" for name in ("lock", "holder", "queue", "index", "log", "counts")]
WHO = '{"host":"db1","name":"x","origin":"176fbe06/pid:[4026531836]","pid":4711,"program":"true","user":"root"}'


def server_times(bench: Bench, tools: dict[str, Tool], rounds: int, runs: int) -> dict[str, list[float]]:
    """The µs for a lock and its release in each round: of "lean", of "lean, apart" and of each tool."""
    client, true = bench.server.client(), shutil.which("true")
    take, give = client.script_load(TAKE), client.script_load(GIVE)

    def lean(between):
        assert client.evalsha(take, len(KEYS), *KEYS, "token", WHO)
        between()
        assert client.evalsha(give, len(KEYS), *KEYS, "token", WHO)

    ways = {"lean": lambda: lean(lambda: None), "lean, apart": lambda: lean(lambda: bench.output(true)),
            **{name: functools.partial(bench.output, *tool("server"), true) for name, tool in tools.items()}}
    for name in tools:
        ways[name]()  # loads its scripts
    spent = {name: [] for name in ways}
    for _ in range(rounds):
        for name, way in ways.items():
            client.config_resetstat()
            for _ in range(runs):
                bench.output(true)  # as in real use: in a tight loop the server's caches stay warm
                way()
            spent[name].append(client.info("commandstats")["cmdstat_evalsha"]["usec"] / runs)
    client.delete(*KEYS)
    return spent


def server(bench, report):
    rounds, runs = (3, 10) if bench.quick else (15, 40)
    spent = server_times(bench, {"klock redis": bench.tools["klock redis"]}, rounds, runs)
    rows = [[name, statistics.median(times), statistics.median(a / b for a, b in zip(times, spent["lean"]))]
            for name, times in spent.items()]
    report.add("server", f"Redis's time for a lock and its release, {rounds} interleaved rounds of {runs}",
               ["tool", "µs", "/lean"], rows)
