# SPDX-License-Identifier: MIT
"""Real PostgreSQL servers for tests: a primary, its standby, and PgBouncer. Each dies with the thread that started it.
KLOCK_TEST_POSTGRES names the directory with the programs of another PostgreSQL."""
import contextlib
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import weakref

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "e2e"))

from support.ports import free_port
from support.proc import SLOW, children, process, wait_until
from support.runner import NOBODY, give_away

# Neither program runs as root.
AS_OWNER = ["--reuid", str(NOBODY), "--regid", str(NOBODY), "--clear-groups"] if os.geteuid() == 0 else []
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("PG")}


class _Server:
    """A process with a port, and a directory that has its log and its socket. end() removes both."""

    def __init__(self):
        # Not below pytest's directory, which nobody may not enter.
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="klock-postgres-", dir="/tmp"))
        give_away(self.directory)
        self._remove = weakref.finalize(self, shutil.rmtree, self.directory, ignore_errors=True)  # also if the start fails
        self.port = free_port()
        self.popen = None

    @property
    def url(self):
        """For the ordinary role app and its database."""
        return self.url_of()

    def url_of(self, login="app", database="app", host="127.0.0.1", **parameters):
        query = "&".join(f"{name}={value}" for name, value in parameters.items())
        return f"postgres://{login}@{host}:{self.port}/{database}" + (f"?{query}" if query else "")

    def log(self):
        return (self.directory / "log").read_text(errors="replace")

    def write(self, name, text):
        """A file that only the server may read; returns its path."""
        path = self.directory / name
        path.write_text(text)
        path.chmod(0o600)
        give_away(path)
        return path

    def _spawn(self, argv, death, is_ready, env=None):
        with open(self.directory / "log", "ab") as log:
            self.popen = subprocess.Popen(["setpriv", "--pdeathsig", death, *AS_OWNER, *map(str, argv)], cwd="/",
                                          stdin=subprocess.DEVNULL, stdout=log, stderr=log, env={**ENVIRONMENT, **(env or {})})
        wait_until(lambda: self.popen.poll() is not None or is_ready(), timeout=30, what=f"{argv[0]} is ready")
        assert self.popen.poll() is None, self.log()

    def _signal_all(self, number):
        """The children of PostgreSQL leave its process group, so they are found by their parent."""
        if self.popen.poll() is None:
            self.popen.send_signal(number)
            for child in children(self.popen.pid):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(child.pid, number)

    def _await_end(self):
        self.thaw()
        self.popen.wait(30 * SLOW)

    def freeze(self):
        self.popen.send_signal(signal.SIGSTOP)
        wait_until(lambda: process(self.popen.pid).state == "T", what="the server can start no more children")
        self._signal_all(signal.SIGSTOP)

    def thaw(self):
        self._signal_all(signal.SIGCONT)

    def restart(self):
        """stop() if it runs, and start()."""
        self.stop()
        self.start()

    def end(self):
        if self.popen:
            self.crash()
        self._remove()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.end()


class Postgres(_Server):
    """A server with the superuser postgres, and the ordinary role app that owns the database app.

    settings: for postgresql.conf. hba: the lines of pg_hba.conf; by default everybody is trusted. roles: {name: password}
    of roles to make or change. tls: (certificate, key), and optionally the authority of the clients' certificates.
    env: more variables for the server. standby_of: see Standby."""

    def __init__(self, settings=None, hba=None, roles=None, tls=None, env=None, standby_of=None):
        super().__init__()
        self.data, self.env = self.directory / "data", env
        made = subprocess.run([HERE / "postgres_data", self.directory], stdout=subprocess.PIPE, text=True, check=True)
        self.programs = pathlib.Path(made.stdout.strip())
        if standby_of:
            self._copy(standby_of)
        settings = dict(settings or {})
        for name, path in zip(("ssl_cert_file", "ssl_key_file", "ssl_ca_file"), tls or ()):
            settings.update({"ssl": "on", name: self.write(name, pathlib.Path(path).read_text())})
        with open(self.data / "postgresql.conf", "a", encoding="utf8") as file:
            file.writelines(f"{name} = '{value}'\n" for name, value in settings.items())
        if hba is not None:
            lines = ["local all postgres trust", "local replication postgres trust", *hba]
            (self.data / "pg_hba.conf").write_text("\n".join(lines) + "\n")
        self.start()
        for name, password in (roles or {}).items():
            quoted = password.replace("'", "''")
            self.psql(f"SET password_encryption = 'scram-sha-256'; {'ALTER' if name == 'app' else 'CREATE'} ROLE \"{name}\" "
                      f"LOGIN PASSWORD '{quoted}'")

    def _copy(self, primary):
        shutil.rmtree(self.data)
        subprocess.run(["setpriv", *AS_OWNER, self.programs / "pg_basebackup", "--pgdata", self.data, "--no-sync",
                        "--checkpoint", "fast", "--write-recovery-conf", "--dbname",
                        f"host={primary.directory} port={primary.port} user=postgres application_name=standby{self.port}"],
                       cwd="/", env=ENVIRONMENT, check=True)

    @property
    def socket_url(self):
        return f"postgres://app@/app?host={self.directory}&port={self.port}"

    def start(self):
        """On the same port, with the same data; returns when it accepts connections."""
        self._spawn([self.programs / "postgres", "-D", self.data, "-k", self.directory, "-p", self.port], "QUIT",
                    self._is_ready, self.env)

    def _is_ready(self):
        try:
            lines = (self.data / "postmaster.pid").read_text().split("\n")
        except OSError:
            return False
        return lines[0] == str(self.popen.pid) and len(lines) > 7 and lines[7].strip() == "ready"

    def stop(self):
        """A clean shutdown, which ends all sessions."""
        self.popen.send_signal(signal.SIGINT)
        self._await_end()

    def crash(self):
        """All its processes exit at once, and lose what is only in their memory. start() then recovers."""
        self._signal_all(signal.SIGQUIT)
        self._await_end()

    def psql_command(self, user="postgres", database="app"):
        """The words that start psql, for a test that runs it itself."""
        return [str(self.programs / "psql"), "-XqAt", "-v", "ON_ERROR_STOP=1", "-h", str(self.directory), "-p", str(self.port),
                "-U", user, "-d", database]

    def psql(self, *commands, user="postgres", database="app"):
        """Runs each of `commands` in one new session. Returns the rows as lines, with '|' between the columns."""
        words = [word for command in commands for word in ("-c", command)]
        done = subprocess.run([*self.psql_command(user, database), *words], env=ENVIRONMENT, capture_output=True, text=True,
                              timeout=30 * SLOW, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout.rstrip("\n")

    def wipe(self, statement):
        """Runs a statement that drops or empties several tables of a running klock. By itself the statement would lock one table
        after another, and could deadlock with a request. So it first gets all tables at once."""
        self.psql(f"""DO $$ BEGIN LOOP
            BEGIN
                EXECUTE (SELECT 'LOCK ' || string_agg('klock.' || tablename, ', ') || ' NOWAIT' FROM pg_tables WHERE schemaname = 'klock');
                EXIT;
            EXCEPTION WHEN lock_not_available THEN PERFORM pg_sleep(0.005);
            END;
        END LOOP; END $$; {statement}""")

    def set(self, name, value):
        """Changes a setting that needs no restart; returns when new sessions have it."""
        before = self.psql("SELECT pg_conf_load_time()")
        self.psql(f"ALTER SYSTEM SET {name} = '{value}'", "SELECT pg_reload_conf()")
        wait_until(lambda: self.psql("SELECT pg_conf_load_time()") != before, what=f"{name} is loaded")

    def sessions(self):
        """How many connections klock has."""
        return int(self.psql("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'klock'"))

    def terminate_sessions(self):
        """Ends klock's connections as an administrator would; returns how many there were."""
        return int(self.psql("SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE application_name = 'klock'"))

    def follow(self, primary):
        """Makes this server, which must not be running, a synchronous standby of `primary`. Its own data is lost."""
        self._copy(primary)
        self.start()
        self._await_streaming(primary, synchronous=True)

    def _await_streaming(self, primary, synchronous):
        if synchronous:
            primary.set("synchronous_standby_names", f"standby{self.port}")
        wanted = "streaming|" + ("sync" if synchronous else "async")
        query = f"SELECT state, sync_state FROM pg_stat_replication WHERE application_name = 'standby{self.port}'"
        wait_until(lambda: primary.psql(query) == wanted, timeout=20, what="the standby follows")

    def promote(self):
        """For a standby. Returns when it accepts writes, which wait for no standby."""
        self.set("synchronous_standby_names", "")
        subprocess.run(["setpriv", *AS_OWNER, self.programs / "pg_ctl", "promote", "--silent", "--wait", "--pgdata", self.data],
                       cwd="/", env=ENVIRONMENT, check=True)


class Standby(Postgres):
    """A streaming copy of `primary`, with its settings. If `synchronous`, the primary's commits wait for it."""

    def __init__(self, primary, synchronous=True, **more):
        super().__init__(standby_of=primary, **more)
        self._await_streaming(primary, synchronous)


class PgBouncer(_Server):
    """A pooler in transaction mode for all databases of `server`. users: {name: password}; settings: for pgbouncer.ini."""

    def __init__(self, server, settings=None, users=None):
        super().__init__()
        logins = self.write("users", "".join(f'"{name}" "{password}"\n' for name, password in (users or {"app": ""}).items()))
        settings = {"listen_addr": "127.0.0.1", "listen_port": self.port, "unix_socket_dir": "", "pool_mode": "transaction",
                    "auth_type": "scram-sha-256" if users else "trust", "auth_file": logins, "max_client_conn": 500,
                    "default_pool_size": 5, "server_round_robin": 1, "server_login_retry": 0.1, **(settings or {})}
        self._ini = self.write("pgbouncer.ini", f"[databases]\n* = host=127.0.0.1 port={server.port}\n[pgbouncer]\n" +
                               "".join(f"{name} = {value}\n" for name, value in settings.items()))
        self.start()

    def start(self):
        self._spawn([shutil.which("pgbouncer") or "/usr/sbin/pgbouncer", self._ini], "KILL", self._listens)

    def _listens(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def crash(self):
        self.popen.kill()
        self.popen.wait()

    stop = crash
