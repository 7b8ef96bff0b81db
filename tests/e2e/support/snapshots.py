# SPDX-License-Identifier: MIT
"""Copies all that a store has into a list of entries, which is fit for JSON, and back into a store. Knows no format of klock's."""
import itertools
import os
import pathlib
import re
import stat
import subprocess

KINDS = "local", "default", "redis", "postgres"


def boot_id():
    return pathlib.Path("/proc/sys/kernel/random/boot_id").read_text().strip()


def open_store(request, kind, env):
    """An empty store of that kind. Its `klock` and its server get the variables `env`."""
    fixture = request.getfixturevalue
    if kind == "default":
        store = DefaultStore(fixture("host"), fixture("make_redis"))
    elif kind == "local":
        store = Files(fixture("on_local"), fixture("local_directory"), ["*"])
    elif kind == "redis":
        store = Redis(fixture("make_klock"), fixture("make_redis")(env=env))
    else:
        store = Postgres(fixture("make_klock"), fixture("make_postgres")(env=env))
    for klock in store.klock, *store.other_users:
        klock.env.update(env)
    return store


class Files:
    """What the patterns `tops` match below `root`, and all that is in there."""
    other_users = ()

    def __init__(self, klock, root, tops):
        self.klock, self._root, self._tops = klock, root, tops

    def dump(self):
        tops = [top for pattern in self._tops for top in self._root.glob(pattern)]
        return [self._entry(path) for path in sorted({*tops, *(path for top in tops if top.is_dir() for path in top.rglob("*"))})]

    def _entry(self, path):
        info = path.lstat()
        entry = {"path": str(path.relative_to(self._root)), "mode": f"{info.st_mode:o}", "uid": info.st_uid, "time": int(info.st_mtime)}
        if path.is_symlink():
            return {**entry, "link": os.readlink(path)}
        if path.is_dir():
            return entry
        # Lock files and statistics are mostly zeros. A character stands for a byte. A part keeps the NUL that ends it, so it may grow.
        parts = re.finditer("[^\0]+(?:\0{1,7}[^\0]+)*\0?", path.read_bytes().decode("latin-1"))
        return {**entry, "size": info.st_size, "parts": {part.start(): re.findall(".*\n|.+", part[0]) for part in parts}}

    def load(self, entries):
        for entry in entries:
            place, mode = self._root / entry["path"], int(entry["mode"], 8)
            # A process that is under way must find a file whole, and may remove it at once.
            path = place.with_name(".loading") if stat.S_ISREG(mode) else place
            if stat.S_ISLNK(mode):
                path.symlink_to(entry["link"])
            elif stat.S_ISDIR(mode):
                path.mkdir(exist_ok=True)
            else:
                with open(path, "wb") as file:
                    file.truncate(entry["size"])
                    for offset, lines in entry["parts"].items():
                        os.pwrite(file.fileno(), "".join(lines).encode("latin-1"), int(offset))
            if os.geteuid() == 0:
                os.lchown(path, entry["uid"], entry["uid"])
            if not stat.S_ISLNK(mode):
                path.chmod(stat.S_IMODE(mode))
            os.utime(path, (entry["time"], entry["time"]), follow_symlinks=False)
            if path != place:
                path.rename(place)


class DefaultStore(Files):
    """`klock` is of an ordinary user, and `other_users` are root and another ordinary user."""

    def __init__(self, host, make_redis):
        super().__init__(host.nobody, host.path("/"), ["run/lock/*", "var/lib/klock*", "var/lib/work/home*"])
        self.other_users, self.start_redis = (host.root, host.daemon), make_redis


class Redis:
    """DUMP is not used, because an older server could not restore its result."""
    other_users = ()

    def __init__(self, make_klock, server):
        self.klock, self._client = make_klock(server.url), server.client()

    def dump(self):
        client = self._client
        readers = {"string": client.get, "hash": client.hgetall, "stream": lambda key: dict(client.xrange(key)),
                   "zset": lambda key: dict(client.zrange(key, 0, -1, withscores=True))}
        return [{"key": key, "ttl_ms": client.pttl(key), client.type(key): readers[client.type(key)](key)} for key in sorted(client.keys())]

    def load(self, entries):
        client = self._client.pipeline()
        for entry in entries:
            key = entry["key"]
            client.delete(key)
            if "string" in entry:
                client.set(key, entry["string"])
            if "hash" in entry:
                client.hset(key, mapping=entry["hash"])
            if "zset" in entry:
                client.zadd(key, entry["zset"])
            for position, fields in entry.get("stream", {}).items():
                client.xadd(key, fields, position)
            client.pexpire(key, entry["ttl_ms"])
        client.execute()


class Postgres:
    """The entries are the statements of pg_dump, so the tables are those that the release has made."""
    other_users = ()

    def __init__(self, make_klock, server):
        self.klock, self._server = make_klock(server.url), server

    def dump(self):
        text = subprocess.run([self._server.programs / "pg_dump", "--inserts", "--no-owner", "--schema=klock", self._server.url],
                              stdout=subprocess.PIPE, text=True, check=True).stdout
        # The settings depend on the version of pg_dump.
        return re.findall(r"^(?:CREATE|ALTER|INSERT|SELECT pg_catalog.setval)\b.*?;$", text, re.M | re.S)

    def load(self, entries):
        """The rows of a table replace those that it has."""
        statements = []
        for (verb, _, table), group in itertools.groupby(entries, lambda entry: entry.split()[:3]):
            statements += [f"DELETE FROM {table}", *group] if verb == "INSERT" else group
        self._server.psql("BEGIN", *statements, "COMMIT", user="app")
