# SPDX-License-Identifier: MIT
"""A Redis Cluster: three masters, each with a replica."""
import redis

from .ports import free_port
from .proc import wait_until
from .servers import RedisServer

SLOTS = 16384


def slot_of(key):
    """CRC16 of the hash tag, bit by bit."""
    start = key.find("{")
    end = key.find("}", start + 1)
    if start >= 0 and end > start + 1:
        key = key[start + 1:end]
    crc = 0
    for byte in key.encode():
        crc ^= byte << 8
        for _ in range(8):
            crc = (crc << 1 ^ 0x1021) & 0xFFFF if crc & 0x8000 else crc << 1
    return crc % SLOTS


def nodes_conf(own, ports, masters):
    """What server number `own` would have written down of a Cluster that is formed: meeting takes seconds. `ports`: of
    each server, for clients and for the bus."""
    share = SLOTS // masters + 1
    lines = []
    for number, (port, bus) in enumerate(ports):
        shard = number % masters
        slots = f"{shard * share}-{min((shard + 1) * share, SLOTS) - 1}"
        role, state = ("master -", f"connected {slots}") if number < masters else (f"slave {shard + 1:040}", "connected")
        myself = "myself," if number == own else ""
        lines.append(f"{number + 1:040} 127.0.0.1:{port}@{bus} {myself}{role} 0 0 {shard + 1} {state}\n")
    return "".join(lines) + f"vars currentEpoch {masters} lastVoteEpoch 0\n"


class Cluster:
    """`servers`: the masters, then a replica of each, as they begin."""

    def __init__(self, directory, masters=3, replicas=True, password=None, options=()):
        self.password = password
        login = ["--requirepass", password, "--masterauth", password] if password else []
        self.servers, self._copies = [], 2 if replicas else 1
        ports = [(free_port(), free_port()) for _ in range(masters * self._copies)]
        for number, (port, bus) in enumerate(ports):
            place = directory / f"node{number}"
            place.mkdir()
            (place / "nodes.conf").write_text(nodes_conf(number, ports, masters), encoding="ascii")
            # A replica is named to clients only when its master has sent it something, a ping at least.
            self.servers.append(RedisServer(place, "--cluster-enabled", "yes", "--cluster-port", str(bus),
                                            "--cluster-node-timeout", "1500", "--repl-diskless-sync-delay", "0",
                                            "--repl-ping-replica-period", "1", "--cluster-allow-replica-migration", "no",
                                            *login, *options, port=port))
        wait_until(self.is_whole, timeout=60, what="the Cluster is whole")

    def client(self, server, **options):
        return server.client(password=self.password, socket_timeout=2, **options)

    def id_of(self, server):
        return self.client(server).execute_command("CLUSTER", "MYID")

    def info(self, server):
        answer = self.client(server).execute_command("CLUSTER", "INFO")
        return answer if isinstance(answer, dict) else dict(line.split(":") for line in answer.split())

    def is_whole(self):
        """Every server says so, and every replica is in step."""
        try:
            return all(self.info(server)["cluster_state"] == "ok" and self._is_linked(server) and
                       self._knows_replicas(server) for server in self.servers)
        except redis.exceptions.RedisError:
            return False

    def _knows_replicas(self, server):
        return all(len(servers) == self._copies for _, _, *servers in self._slots(server))

    def _is_linked(self, server):
        facts = self.client(server).info("replication")
        if facts["role"] == "slave":
            return facts["master_link_status"] == "up"
        # What is written until a replica is online is sent to it later.
        return all(facts[f"slave{number}"]["state"] == "online" for number in range(facts["connected_slaves"]))

    def await_replica(self, master):
        """Until a replica has all that the master has now."""
        offset = self.client(master).info("replication")["master_repl_offset"]
        wait_until(lambda: self.client(self.replica_of(master)).info("replication")["slave_repl_offset"] >= offset,
                   timeout=20, what="the replica has it")

    @property
    def url(self):
        login = f":{self.password}@" if self.password else ""
        return f"redis-cluster://{login}" + ",".join(f"127.0.0.1:{server.port}" for server in self.servers)

    def find_master_of(self, key, but=None):
        """The server that says itself that it has the key's slot; other than `but`. None: there is none just now."""
        slot = slot_of(key)
        for server in self.servers:
            try:
                for first, last, (_, port, *_), *_ in self._slots(server):
                    if first <= slot <= last and port == server.port and server is not but and \
                            self.client(server).role()[0] == "master":
                        return server
            except redis.exceptions.RedisError:
                pass
        return None

    def master_of(self, key, but=None):
        return wait_until(lambda: self.find_master_of(key, but), timeout=60, what="a master has the slot")

    def _slots(self, server):
        # redis-py would turn them into a dictionary.
        client = self.client(server)
        client.set_response_callback("CLUSTER SLOTS", lambda answer, **_: answer)
        return client.execute_command("CLUSTER SLOTS")

    def replica_of(self, master):
        for server in self.servers:
            try:
                role = self.client(server).role()
            except redis.exceptions.RedisError:
                continue
            if role[0] == "slave" and int(role[2]) == master.port:
                return server
        raise AssertionError("no replica")

    def keys(self, pattern="*"):
        found = set()
        for server in self.servers:
            found.update(self.client(server).keys(pattern))
        return sorted(found)

    def begin_move(self, slot, source, target):
        self.client(target).execute_command("CLUSTER", "SETSLOT", slot, "IMPORTING", self.id_of(source))
        self.client(source).execute_command("CLUSTER", "SETSLOT", slot, "MIGRATING", self.id_of(target))

    def move_keys(self, slot, source, target, *keys):
        """All keys of the slot, if none are named."""
        keys = keys or self.client(source).execute_command("CLUSTER", "GETKEYSINSLOT", slot, 1000)
        if keys:
            login = ("AUTH", self.password) if self.password else ()
            self.client(source).execute_command("MIGRATE", "127.0.0.1", target.port, "", 0, 5000, *login, "KEYS", *keys)

    def end_move(self, slot, source, target):
        for server in (target, source):
            self.client(server).execute_command("CLUSTER", "SETSLOT", slot, "NODE", self.id_of(target))

    def end(self):
        for server in self.servers:
            server.thaw()
            server.kill()
