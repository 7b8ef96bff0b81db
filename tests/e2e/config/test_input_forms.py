# SPDX-License-Identifier: MIT
"""Settings, files and times as people and other programs write them: understood, or the real cause is named."""
import json
import os
import pathlib
import re
import time

import pytest
from support import shells
from support.flock import script_up
from support.mounts import after_mounts
from support.proc import wait_until


@pytest.mark.parametrize("prefix, cause", [
    ('"app:"', "begins with a quote"), ("app:'", "ends with a quote"), ("\u201capp:\u201d", "typographic quote (U+201C)"),
    ("app:\u00a0", "no-break space"), ("app\u200b:", "invisible character (U+200B)"), ("${APP}:", "variable"),
    ("app:KLOCK_TTL=2m", "another variable"), ("null", "missing value"), ("None:", "missing value")])
def test_a_prefix_by_accident_gets_a_warning_and_stays(on_redis, client, prefix, cause):
    holder = on_redis.hold("n", env={"KLOCK_PREFIX": prefix})
    assert "KLOCK_PREFIX" in holder.err and cause in holder.err and holder.err.count("\n") == 1
    assert client.exists(prefix + "n")
    assert on_redis.run("run", "-q", "m", "true", env={"KLOCK_PREFIX": prefix}).err == ""


@pytest.mark.parametrize("end, cause", [(" ", "ends with a space"), ('"', "quote"), (" # shared", "comment"), (" KLOCK_TTL=2m", "another variable")])
def test_a_directory_by_accident_gets_a_warning_and_stays(make_klock, tmp_path, end, cause):
    done = make_klock(f"local:{tmp_path}/locks{end}").run("run", "n", "true")
    assert done.status == 0 and "KLOCK_URL" in done.err and cause in done.err and (tmp_path / f"locks{end}").is_dir()


@pytest.mark.parametrize("name, warns", [('"job"', True), ("\u201cjob\u201d", True), ("james'", False), ("'", False)])
def test_a_name_in_quotes_gets_a_warning_and_stays(on_redis, client, name, warns):
    assert ("quotes" in on_redis.hold(name).err) == warns and client.exists("klock:" + name)


@pytest.mark.parametrize("word", ["o'brien:", "app$:", "\u0645\u06cc\u200c\u0631\u0648\u0645:", "caf\u00e9:"])
def test_unusual_values_get_no_warning(make_klock, tmp_path, word):
    done = make_klock(f"local:{tmp_path}/our {word}").run("run", "--prefix", word, "n", "true")
    assert (done.status, done.err) == (0, "")


@pytest.mark.parametrize("url", ["valkey://:s3cret@{h}", "REDIS://:s3cret@{h}", "Valkey://default:s3cret@{h}/0",
                                 "unix://default:s3cret@{path}", "UNIX://:s3cret@{path}?db=0"])
def test_other_spellings_of_a_url_are_the_same_store(make_klock, make_redis, url):
    server = make_redis("--requirepass", "s3cret")
    klock = make_klock(url.format(h=f"127.0.0.1:{server.port}", path=server.socket))
    script = shells.start(klock, 'lock=$(klock acquire -v m) && eval "$lock" && echo "$lock" && klock check m && klock release m')
    assert shells.finish(script) == 0 and "s3cret" not in script.out + script.err
    make_klock(f"redis://:s3cret@127.0.0.1:{server.port}").hold("n")
    assert klock.run("run", "-n", "n", "true").status == 75
    refused = klock.run("list", "--url", klock.url)
    assert refused.status == 64 and "s3cret" not in refused.err


@pytest.mark.parametrize("content, cause", [
    (b"\xef\xbb\xbfs3cret\r\n", None), ("s3cret\r\n".encode("utf-16"), "UTF-16"), ("s3cret".encode("utf-16-le"), "UTF-16"),
    (b"s3cret \n", "ends with a space"), (b'"s3cret"\n', "quote"), ("\u201cs3cret\u201d".encode(), "typographic"),
    ("s3cret\u00a0".encode(), "no-break"), (b"s3cret\rmore\r", "carriage return"), (b"wrong", "check the user")])
def test_password_files(make_klock, make_redis, tmp_path, content, cause):
    (tmp_path / "password").write_bytes(content)
    done = make_klock(make_redis("--requirepass", "s3cret").url).run("list", env={"KLOCK_PASSWORD_FILE": f"{tmp_path}/password"})
    assert done.status == (77 if cause else 0) and (cause or "") in done.err and "s3cret" not in done.err


def test_a_certificate_beside_a_url_without_tls_gets_a_warning(on_redis, redis):
    assert "use rediss://" in on_redis.run("run", "n", "true", env={"KLOCK_TLS_CA": "ca.pem"}).err
    assert on_redis.run("run", "--url", redis.url, "n", "true", env={"KLOCK_TLS_CA": "ca.pem"}).err == ""


def test_a_password_may_really_end_with_a_space(make_klock, make_redis):
    done = make_klock(make_redis("--requirepass", "s3cret ").url).run("list", env={"REDISCLI_AUTH": "s3cret "})
    assert (done.status, done.err) == (0, "")


def test_a_password_in_the_place_of_the_user(make_klock, make_redis):
    done = make_klock(f"redis://s3cret@127.0.0.1:{make_redis('--requirepass', 's3cret').port}").run("list")
    assert done.status == 77 and "redis://:PASSWORD@HOST" in done.err and "s3cret" not in done.err


FILES = {
    "UTF-16": 'ttl = "30s"\n'.encode("utf-16"),
    ":2: not valid TOML: the line contains a no-break space": '# \u201cx\u201d\nttl\u00a0= "30s"\n'.encode(),
    "Latin-1; save it as UTF-8": '# ge\u00e4ndert\nttl = "30s"\n'.encode("latin-1"),
    "typographic quote": "ttl = \u201c30s\u201d\n".encode(),
    "typographic dash": 'kill\u2013after = "3s"\n'.encode(),
    "carriage return": b"# first\rttl = 30\r",
    "ends with a no-break space": 'ttl = "30s\u00a0"\n'.encode(),
    "needs quotes": b"\xef\xbb\xbfprefix = 'x'\r\nttl = 30s # \xc2\xa0\r\n",
    ":1: more than 256 dots": b"a." * 100_000 + b"a = 1\n",
    ":3: more than 256 dots": b'message = """\n""""\n[' + b'"a".' * 100_000 + b"a]\n",
    "xxx...'": b"x" * 200_000 + b" = 1\n",
    "nest": b"# nested\nttl = [\n" + b"[" * 200_000,
}


@pytest.mark.parametrize("cause", FILES)
def test_the_cause_in_a_configuration_file_is_named(on_local, tmp_path, cause):
    (tmp_path / "klock.toml").write_bytes(FILES[cause])
    done = on_local.run("list", "--config", tmp_path / "klock.toml")
    assert done.status == 78 and cause in done.err and len(done.err) < 1000, done.err[:1000]


def test_dots_in_strings_and_comments_do_not_count(on_local, tmp_path):
    dots = "." * 1000
    (tmp_path / "klock.toml").write_text(f'# it\'s {dots}\nmessage = """\n\\"{dots}"""\nttl = 1.5 # {dots}\n')
    assert on_local.run("list", "--config", tmp_path / "klock.toml").status == 0


def test_a_name_of_nothing_but_accents_costs_no_time(on_local):
    name = "a" + "\u0301" * 30_000 + "\u0316" * 30_000  # in the reverse of their normal order
    for words, status in ((("run", name, "true"), 64), (("status", name), 64), (("log", name + "*"), 0)):
        done = on_local.start_program("prlimit", "--cpu=2", on_local.path, *words)
        assert done.wait() == status, done.err[-200:]


def after_noon():
    """An environment in which it is between 12:00 and 13:00. The name of a zone needs at least three letters."""
    return {"TZ": f"NOON{time.gmtime().tm_hour - 12:+d}"}


def test_times_of_the_log(on_local):
    assert on_local.run("run", "-w", "1h 30min", "hours", "true").status == 0

    def events(*words, env=None):
        done = on_local.run("log", "--json", *words, env=env)
        assert (done.status, done.err) == (0, "")
        return [json.loads(line)["event"] for line in done.out.splitlines()]

    tomorrow = time.strftime("%Y%m%d", time.gmtime(time.time() + 86_400))
    for words in (("--since", "-1h"), ("--since", "1 hour ago"), ("--since", "400d"), ("--until", tomorrow)):
        assert events(*words) == ["acquired", "released"], words
    assert events("--since", "3600", "--until", "13:01:00", env=after_noon()) == ["acquired", "released"]
    assert events("--since", tomorrow) == []
    for text, is_range in [("10:00-12:00", True), ("10:00-11", True), ("today 3:00 -03:30", True), ("22:00-06:00", True),
                           ("2026-01-01T01:00-05:00", False), ("2026-01-01 01:00:00-05", False), ("10:00 -0500", False), ("-1h", False)]:
        assert ("for a range" in on_local.run("log", "--since", text).err) == is_range, text
    for words in (["--since", "9.30"], ["--since", "930"], ["--since", "2200"],
                  ["--since", "1200", "--until", "23:59:59"], ["--since", "2020-01-01 22:00", "--until", "23:00"],
                  ["--since", "3:00", "pm"], ["--since", "22", "--until", "6"], ["--since", "22:00", "06:00"], ["--since", "05:00", "yesterday"],
                  ["--since", "yesterday 00:00", "--until", "00:00:01"], ["--since", "261227"], ["--since", "27122026"],
                  ["--until", time.strftime("%b %d", time.localtime(time.time() + 5 * 86400))]):
        assert "is taken as" in on_local.run("log", *words).err, words
    unquoted = on_local.run("log", "--since", "3600", "hours")
    assert "released" in unquoted.out and "--since '3600 hours'" in unquoted.err


@pytest.mark.parametrize("option", ["--once", "--prefix"])
def test_an_empty_variable_that_makes_an_option_a_value_gets_a_warning(on_local, option):
    done = on_local.run("run", option, "-n", "n", "true")
    assert done.status == 0 and "looks like an option" in done.err


@pytest.mark.parametrize("link", ["klock", "klock/klock.toml"])
def test_a_configuration_that_is_a_dangling_link_is_an_error(on_local, tmp_path, link):
    path = tmp_path / "config" / link
    path.parent.mkdir(parents=True)
    path.symlink_to("/no/such/share")
    done = on_local.run("run", "n", "echo", "ran", env={"XDG_CONFIG_HOME": str(tmp_path / "config")})
    assert (done.status, done.out) == (78, "") and "leads nowhere" in done.err


def test_a_named_pipe_is_read_when_its_writer_comes(on_local):
    done = shells.run(on_local, """mkfifo pipe; (sleep 0.3; echo 'prefix = "late:"' >pipe) & klock --config pipe status --json n""")
    assert json.loads(done.out)[0]["key"] == "late:n"


@pytest.mark.parametrize("words, warning", [
    (["--also", "a,b"], "as one name"), (["--also", "-n"], "looks like an option"), (["-m", "-n"], "looks like an option"),
    (["--once", "${TODAY}"], "not expanded"), (["--once", "%F"], "is a format"), (["--key", "$K"], "not expanded"),
    (["--once", "2026-12"], "give --once-ttl"), (["--once", "report-%F"], "is a format"),
    (["--once", "bill-202612"], "--once-ttl 31d"), (["--once", "12/2026", "--once-ttl", "1month"], "--once-ttl 31d"),
    (["--once", "2026Q4", "--once-ttl", "90d"], "--once-ttl 92d"), (["--once", "2026"], "--once-ttl 365d"),
    (["--once", "December"], "--once-ttl 31d"), (["--once", "Dec-2026"], "--once-ttl 31d"),
    (["--once", "daily"], "not as a period"), (["--once", "24h"], "not as a period"), (["--key", "k" * 2000], "may not list"),
    (["--once", "Mon"], "comes round again"), (["--once", "03:00"], "comes round again"), (["--once", "YYYY-MM-DD"], "is a format"),
    (["--once", "report-Mon"], "comes round again"), (["--once", "\\2026-12-31"], "has a backslash"),
    (["--once", "2026-12-29", "--once-ttl", "2"], "ends after 2s"), (["--once", "2026-W53", "--once-ttl", "14"], "has no unit"),
    (["--once", "--"], "looks like an option"), (["--key", "--"], "looks like an option"), (["--prefix", "--"], "looks like an option"),
    (["--once", "2026-12", "--once-ttl", "3m"], "--once-ttl 31d"), (["--once", "q4-2026"], "--once-ttl 92d"),
    (["--audit-file", "audit\r"], "carriage return"), (["--once", "null"], "lack a value"), (["--once", "report-"], "lack a value"),
    (["--max-hold", "0600"], "taken as seconds"), (["--wait", "20270101"], "taken as seconds"),
    (["--ttl", "30000"], "write 30000ms"), (["--prefix", ":"], "lack a part"), (["--once", "2026-12-invoices"], "--once-ttl 31d"),
    (["--once", "2026-12-31", "--once-ttl", "1m"], "stands for minutes"), (["--store-timeout", "2000"], "write 2000ms"),
    (["--once", "122026"], "--once-ttl 31d"), (["--once", "2026M12"], "--once-ttl 31d"), (["--once", "FY26"], "--once-ttl 365d"),
    (["--one-of", "4"], "not as a count"), (["--one-of", "-n"], "looks like an option"),
    (["--config", "other.toml", "--config", "/dev/null"], "only its last value"),
    (["--audit-file", "-"], "a file named '-'"), (["--once", "$today"], "not expanded"),
    (["--one-of", "gpu0-gpu3,gpu5"], "as one item"), (["--one-of", "db1-4,db7"], "as one item"),
    (["--key", "k "], "ends with a space"), (["--also", '"a"'], "quotes"), (["--once", '"k"'], "quotes"),
    (["--key", "k\r"], "carriage return"), (["--outcome-file", "-n"], "looks like an option"), (["--group", "-n"], "looks like an option")])
def test_a_slip_in_an_option_gets_a_warning(on_local, words, warning):
    done = on_local.run("run", *words, "n", "--", "echo", "ran")
    assert (done.status, done.out) == (0, "ran\n") and warning in done.err


@pytest.mark.parametrize("words, warning", [
    ("-w 5 min true -- job", "'min' was taken"), ("-n 1 true -- job", "'1' was taken"), ("\u2013n true -- job", "typographic"),
    ("-m hello world true -- /bin/true", "'world' was taken"), ("job-${ENV} true", "not expanded"),
    ("job-$ENV true", "not expanded"), ("n --nonblock true -- job", "takes no value"), ("-w 5 day -- true", ""),
    ("n --tree true ./job", "takes no value"), ("nice /bin/true", "'nice' was taken"), ("nice -- /bin/true", ""), ("a$b true", ""),
    ("db\u2011backup true", "typographic dash"), ("backup- true", "lack a part"), ("deploy:null true", "lack a part"),
    ("orders-.csv true", "lack a part"), ("--prefix app-: n true", "lack a part"), ("__init__.py true", ""), ("Db::Import true", ""),
    ("import:$1 true", "not expanded"), ("Outer$1 true", ""), ("-w 30000 n true", "write 30000ms"), ("--max-hold 60000 n true", "write 60000ms"),
    ("--min-hold 5000 n true", "write 5000ms"), ("--also gpu:0-3 n true", "as one name"),
    ("backup_ true", "lack a part"), ("/bin/true test x", "was taken as the lock's name"),
    (":import true", "lack a part"), ("--key lock: n true", "lack a part"), ("--also account: n true", "lack a part"),
    ("c++- true", ""), ("--ttl 3600 n true", ""), ("--one-of 0-3 n env GPU= true", "single quotes"), ("n env GPU= true", ""),
    ("--one-of 0-3 n true --gpu=$KLOCK_ITEM", "as it stands"), ("n true $KLOCK_ITEM", ""),
    ("--one-of rack1-3,rack1-4 n true", ""), ("--one-of us-east-1,ec2-1 n true", ""),
    ("n env -- /bin/true", ""), ("n true -- file", ""), ("min -- true -- /bin/true", ""),
    ("DRY_RUN=1 true", "'DRY_RUN=1' was taken"), ("DRY_RUN=1 -- true", ""), ("tenant=5 true", ""), ("cat test x", "'cat' was taken"),
    ("./import.sh true", "'./import.sh' was taken"), ("./import.sh ./import.sh", ""), ("test test x", ""),
    ("bash -c true", "'bash' was taken"), ("./import.sh -c true", "'./import.sh' was taken"), ("bash -c true --", ""),
    ("./import.sh -c ./import.sh", ""), ("n -c ./import.sh -s", "-s was taken"), ("n -s -c ./import.sh", ""), ("n -c true -s", ""),
    ("n --quiet true ./job", "takes no value"), ("n -q true ./job", ""), ("--once 20261227_202511 n true", ""),
    ("n -c false -c true", "only its last value"), ("db,files true", "not as a list"), ("cn=ann,dc=org true", ""),
    ("--ttl 90000 n true", ""), ("--once 2026-12-27-report n true", ""),
    ("python3.11 ./import.sh", "'python3.11' was taken"), ("node1 ./import.sh", ""),
    ("--once 27.12.2026 n true", ""), ("--once 2026-12-27 n true", ""), ("--once 2026-12 --once-ttl 2d n true", ""),
    ("--once 2026-12 --once-ttl 31d n true", "")])
def test_a_slip_in_the_name_gets_a_warning(on_local, words, warning):
    os.symlink("/bin/true", os.path.join(on_local.directory, "import.sh"))
    done = on_local.run("run", *words.split())
    assert done.status == 0 and warning in done.err and bool(done.err) == bool(warning)


@pytest.mark.parametrize("words, warning", [
    ("list --older-than 6 hours", "'6 hours'"), ("wait -w 5 min", "'5 min'"), ("acquire --for 1 hour", "'1 hour'"),
    ("acquire --for 1 import,export", "as one name"), ("run gpu:0-3 true", "does not cover 'gpu:0'"), ("run gpu:1-3 true", ""),
    ("run db,gpu:0 true", "does not cover 'gpu:0'"),
    ("acquire --for 1 ${JOB}", "not expanded"), ('wait "n"', "quotes"), ("wait gpu:*", "as a pattern"), ("status gpu:?", "as a pattern"),
    ("list --older-than 1h 30m", "'1h 30m'"), ("wait cpu:*", ""), ("acquire --for P5M n", "as months"), ("list --older-than PT5M", ""),
    ("acquire --for 1h gpu:*", "as one name"), ("acquire --for 1h gpu:0-3", "as one name"), ("acquire --for 1h bill:2026-12", ""),
    ("acquire --for 1 -m -n n", "looks like an option"), ("acquire --for 1 --key -n n", "looks like an option"),
    ("force-release --yes --reason --stale none", "looks like an option"),
    ('list "gpu*"', "begins with a quote"), ("log 'gpu:0'", "begins with a quote")])
def test_a_slip_in_another_subcommand_gets_a_warning(on_local, words, warning):
    assert on_local.run("acquire", "--for", "1h", "gpu:0").status == 0
    done = on_local.run(*words.split())
    assert done.status in (0, 1) and warning in done.err and bool(done.err) == bool(warning)


def test_a_name_that_is_meant_as_the_file_of_flock_gets_a_warning(on_redis, tmp_path):
    file, link = tmp_path / "f", tmp_path / "link"
    link.symlink_to(file)
    advice = f"the name of that lock is flock:{file}"
    assert advice in on_redis.run("flock", file, on_redis.path, "run", file, "true").err
    assert on_redis.run("run", file, "true").err == on_redis.run("run", f"flock:{file}", "true").err == ""
    for name in file, f"flock:{link}":
        assert advice in on_redis.run("acquire", "--for", "1h", name).err


def test_maintenance_for_a_file_that_only_other_hosts_have_gets_a_warning(on_redis, tmp_path):
    file = tmp_path / "f"
    assert on_redis.run("flock", file, "rm", file).status == 0
    assert f"that lock is flock:{file}" in on_redis.run("acquire", "--for", "1h", file).err
    assert on_redis.run("acquire", "--for", "1h", tmp_path / "g").err == ""


def test_the_name_of_a_file_s_lock_gets_a_warning_where_only_the_file_excludes(on_local, tmp_path):
    name = f"flock:{tmp_path}/f"
    for words in ["run", name, "true"], ["acquire", "--for", "1h", name]:
        assert "does not keep 'klock flock' out" in on_local.run(*words).err


def test_a_name_that_is_meant_as_the_file_of_plain_flock_gets_a_warning(store, tmp_path):
    path = tmp_path / "f"
    assert shells.run(store, f"flock {path} klock run {path} true").err == ""
    holder = store.start_program("flock", path, "sh", "-c", "echo up; until test -e go; do sleep 0.02; done")
    wait_until(lambda: holder.out, what="the file is locked")
    # The kernel's list may leave a lock out while other tests change that list.
    wait_until(lambda: "to lock the file, use klock flock" in store.run("run", path, "true").err, what="the warning")
    assert store.start_program("touch", "go").wait() == holder.wait() == 0


@pytest.mark.parametrize("line, warning", [
    ("klock run 'gpu:*' true", "not as a pattern"), ("klock run --also 'gpu:*' n true", "as one name"),
    ("klock run --one-of 0-1 gpu: true", "'gpu::0'"), ("klock run --one-of gpu:0,gpu:1 gpu true", "'gpu:gpu:0'"),
    ("klock run nice true", "'nice' was taken as the lock's name"), ("klock flock f klock run --also $PWD/f n true", "does not keep")])
def test_a_name_that_excludes_nobody_gets_a_warning(on_local, line, warning):
    done = shells.run(on_local, line)
    assert done.status == 0 and warning in done.err


def test_maintenance_under_the_name_of_a_pool_gets_a_warning(store):
    for words in "--one-of 0-3 gpu", "db:backup", "db":
        assert store.run("run", *words.split(), "true").status == 0
    assert "does not cover 'gpu:0'" in store.run("acquire", "--for", "1h", "gpu").err
    for words in "--one-of 0-3 gpu", "gpu:3", "db":
        assert store.run("acquire", "--for", "1h", *words.split()).err == ""


def test_a_wait_for_the_name_of_a_pool_gets_a_warning(store):
    assert store.run("run", "db", "true").status == 0
    store.hold("gpu", "--one-of", "0-0")
    store.hold("db:backup")
    assert "does not cover 'gpu:0'" in store.run("wait", "gpu").err
    assert store.run("wait", "db").err == ""


@pytest.mark.parametrize("option, value, warning", [
    ("--unless", "$CHECK", "an empty variable"), ("--unless", "${CHECK}", "an empty variable"), ("--unless", "$SET", ""),
    ("--unless", "test -f $OUT", "an empty variable"), ("--unless", "[ -s ${OUT} ]", "an empty variable"),
    ("--unless", "test -f $SET", ""), ("--unless", 'test -f "$OUT"', ""), ("--unless", "test -z $FORCE", ""),
    ("--unless", "$SUDO false", ""), ("--once", "HEAD", "never changes"), ("--once", "$1", "not expanded"),
    ("--once", "@DATE@", "never changes"), ("--once", "{date}", "never changes")])
def test_a_value_that_skips_the_job_for_ever_gets_a_warning(on_local, option, value, warning):
    done = on_local.run("run", option, value, "n", "true", env={"SET": "false"})
    assert done.status == 0 and warning in done.err and bool(warning) == bool(done.err)


def test_a_part_of_the_url_in_a_variable_gets_a_warning(on_redis, redis):
    for variable in "KLOCK_DB", "KLOCK_PORT", "KLOCK_TLS":
        done = on_redis.run("run", "n", "true", env={variable: "99999" if variable == "KLOCK_PORT" else "1"})
        assert done.status == 0 and done.err.endswith(f"'{variable}'; make it part of the URL\n")
    parts = {"KLOCK_URL": redis.url + "/1", "KLOCK_DB": "1", "KLOCK_PORT": str(redis.port), "KLOCK_TLS": "false"}
    assert on_redis.run("run", "n", "true", env=parts).err == ""


@pytest.mark.parametrize("path, cause", [("f ", "a space"), ("f\r", "carriage return"), ("f # nightly", "a comment"), ("${F}", "not expanded")])
def test_a_slip_in_the_path_of_flock_gets_a_warning(on_redis, path, cause):
    done = on_redis.run("flock", path, "true")
    assert done.status == 0 and cause in done.err


def test_wait_warns_of_a_path_that_is_not_the_locked_one(on_redis, tmp_path):
    script_up(on_redis, f"exec 9>{tmp_path}/f.lock; klock flock 9; echo up; read -r line")
    assert "as a pattern" in on_redis.run("wait", f"{tmp_path}/*.lock").err
    assert "carriage return" in on_redis.run("wait", f"{tmp_path}/f.lock\r").err


def test_the_log_finds_what_list_finds(on_local, tmp_path):
    assert on_local.run("run", "job[1]", "true").status == 0 and on_local.run("flock", tmp_path / "f.lock", "true").status == 0
    for pattern in "job[1]", f"{tmp_path}/*.lock":
        assert "acquired" in on_local.run("log", pattern).out, pattern


def test_a_switch_in_the_environment_gets_a_warning(on_local):
    assert "use --nonblock" in on_local.run("run", "n", "true", env={"KLOCK_NONBLOCK": "1"}).err
    assert on_local.run("run", "-n", "n", "true", env={"KLOCK_NONBLOCK": "1"}).err == ""


def test_an_empty_command_that_sets_a_mark_gets_a_warning(on_local):
    assert "is empty" in on_local.run("run", "--once", "k", "n", "-c", "").err


def test_a_blank_check_is_refused(on_local):
    assert on_local.run("run", "--unless", " ", "n", "--", "true").status == 64


@pytest.mark.parametrize("through", ["|", ">input; <input"], ids=["pipe", "file"])
def test_a_password_on_standard_input_leaves_the_rest_to_the_command(make_redis, make_klock, through):
    klock = make_klock(make_redis("--requirepass", "s3cret").url)
    done = klock.start_program("sh", "-c", f'printf "s3cret\\ndata\\n" {through} "$0" run n cat', klock.path,
                               env={"KLOCK_PASSWORD_FILE": "/dev/stdin"})
    assert (done.wait(), done.out, done.err) == (0, "data\n", "")


def test_a_path_in_the_configuration_may_begin_at_home(on_local, tmp_path):
    (tmp_path / "klock.toml").write_text("audit-file = '~/audit.jsonl'\noutcome-file = '~/outcome.json'\n")
    done = on_local.run("run", "n", "true", env={"KLOCK_CONFIG": str(tmp_path / "klock.toml"), "HOME": str(tmp_path)})
    assert (done.status, done.err) == (0, "") and "acquired" in (tmp_path / "audit.jsonl").read_text()
    assert (tmp_path / "outcome.json").read_text().startswith("{")


@pytest.mark.parametrize("shell", ["/bin/false", "/bin/true", "/usr/sbin/nologin"])
def test_the_shell_of_a_service_account_is_not_used(on_local, shell):
    assert on_local.run("run", "--unless", "true", "n", "echo", "ran", env={"SHELL": shell}).out == ""
    assert on_local.run("run", "n", "-c", "echo ran", env={"SHELL": shell}).out == "ran\n"


@pytest.mark.parametrize("words", ["-max-hold=1s n", "-min-hold 5 n", "--one-of db[1-3] n", "--one-of $GPUS n",
                                   "--one-of a-d n", "--one-of 0- n", "--one-of 0\u20143 n", "--one-of 0:3 n", "--one-of a|b n", "--one-of 0\uff0c1 n"])
def test_the_forms_of_other_programs_are_refused(on_local, words):
    done = on_local.run("run", *words.split(), "echo", "ran")
    assert (done.status, done.out) == (64, "")


@pytest.mark.parametrize("key", ["$(TODAY)", "`date`", "{{ds}}"])
def test_a_key_that_nobody_has_expanded_gets_a_warning(on_local, key):
    assert "not expanded" in on_local.run("run", "--once", key, "n", "true").err


@pytest.mark.parametrize("line, words", [("klock run --config <(false) n true", "empty pipe"), ("klock run n -c ''", "-c is empty"),
                                         ("""klock run 'order:"4711"' true""", "quotes"), ("""klock run --once '"a"-b' n true""", "quotes"),
                                         ("""! klock status '"n"'""", "quotes"), ("klock run --once '\\26\\12' n true", "backslash"),
                                         ("klock wait backup-", "lack a part"), ("klock wait '$JOB'", "not expanded"),
                                         ("klock acquire --for 1h '$JOB'", "not expanded"), ("klock run --once 2026-57-31 n true", "%M"),
                                         ("KLOCK_TTL=30000 klock run n true", "KLOCK_TTL: 30000 is taken as seconds"),
                                         ("klock run --config <(echo 'ttl = 30000') n true", "write 30000ms"),
                                         ("KLOCK_TTL=P5M klock run n true", "KLOCK_TTL: P5M is taken as months"),
                                         ("""klock run --config <(echo 'max-hold = "P5M"') n true""", "as months")])
def test_a_slip_in_any_source_gets_one_warning(on_local, line, words):
    done = shells.run(on_local, line)
    assert done.status == 0 and words in done.err and done.err.count("\n") == 1


def test_a_pipe_in_the_environment_serves_only_the_outer_klock(on_local):
    done = shells.run(on_local, """KLOCK_CONFIG=<(echo 'prefix = "p:"') klock run n klock run m echo ran""")
    assert (done.status, done.out) == (78, "") and "empty pipe" in done.err


@pytest.mark.parametrize("variable, advice", [("KLOCK_URI", "KLOCK_URL"), ("KLOCK_URL ", "KLOCK_URL"), ("\ufeffKLOCK_URL", "KLOCK_URL"),
                                              ("KLOCK_URL_FILE", "KLOCK_URL"), ("klock_url", "KLOCK_URL"), ("KLOCK_MAX_HOLD", "--max-hold"),
                                              ("KLOCK_ADDR", "KLOCK_URL"), ("KLOCK_DIR", "KLOCK_URL"), ("export KLOCK_URL", "KLOCK_URL"),
                                              ("KLOCK_ULR", "KLOCK_URL"), ("KLOCK_PREFX", "KLOCK_PREFIX"), ("KLOCK_NAMESPACE", "KLOCK_PREFIX")])
def test_a_variable_that_is_not_read_gets_a_warning(make_klock, tmp_path, variable, advice):
    klock, name = make_klock(), tmp_path.name
    done = klock.run("run", name, "true", env={variable: "5"})
    assert done.status == 0 and "does not read" in done.err and done.err.endswith(f"use {advice}\n")
    assert ("does not read" in klock.run("wait", name, env={variable: "5"}).err) == (advice != "--max-hold")
    assert klock.run("run", "--url", "local:", "--prefix", "p:", "--max-hold", "5", name, "true", env={variable: "5"}).err == ""


@pytest.mark.parametrize("variable, value, warns", [
    ("TZ", "UTC KLOCK_URL=redis://db", True), ("LANG", "C TZ=UTC KLOCK_URL=redis://db", True), ("KLOCK_OPTS", "-n --url redis://db", True),
    ("KLOCK_CONFIG_DIR", "/srv/klock", True), ("XDG_CONFIG_HOME", "~/xdg", True), ("XDG_CONFIG_HOME", "~/none", False),
    ("LINE", "env KLOCK_URL=redis://db", False), ("DOCKER_OPTS", "-e KLOCK_URL=redis://db", False),
    ("MESSAGE", "Add KLOCK_PREFIX=app:", False), ("KLOCK_OPTS", "-n --url local:", False)])
def test_a_setting_within_another_variable_gets_a_warning(make_klock, tmp_path, variable, value, warns):
    klock, name = make_klock(), tmp_path.name
    os.makedirs(klock.env["HOME"] + "/xdg/klock")
    with open(klock.env["HOME"] + "/xdg/klock/klock.toml", "w", encoding="ascii") as file:
        file.write('url = "redis://db"\n')
    done = klock.run("run", name, "true", env={variable: value})
    assert (done.status, "does not read" in done.err, bool(done.err)) == (0, warns, warns)
    assert klock.run("run", "--config", "/dev/null", "--url", "local:", "--prefix", "p:", name, "true", env={variable: value}).err == ""


@pytest.mark.parametrize("variable, option", [("KLOCK_ONCE", "--once"), ("KLOCK_SLOTS", "--slots"), ("KLOCK_KEY", "--key")])
def test_a_variable_for_an_option_that_chooses_the_lock_gets_a_warning(on_local, variable, option):
    done = on_local.run("run", "n", "true", env={variable: "5"})
    assert done.status == 0 and done.err.endswith(f"does not read the variable '{variable}'; use {option}\n")
    nested = shells.run(on_local, f'export {variable}=5; klock run {option} "${variable}" n klock run m true')
    assert (nested.status, nested.err) == (0, "")


@pytest.mark.parametrize("words", ["run n true", "flock f true", "acquire --for 1 n", "doctor"])
def test_no_variable_of_the_manual_gets_that_warning(on_local, words):
    manual = pathlib.Path(__file__).parents[3] / "man"
    names = set(re.findall(r"`(KLOCK_\w+)`", (manual / "klock.1.md").read_text()))
    assert "KLOCK_PASSWORD_FILE" in names
    for name in names - {"KLOCK_URL"}:
        assert "does not read" not in on_local.run(*words.split(), env={name: "1"}).err, name


@pytest.mark.parametrize("file, is_slip", [(".klock.toml", True), (".config/klock", True), (".config/klock/Klock.toml", True),
                                           (".config/klock/config.yaml", True), (".config/klock/conf.d", True), (".klockrc", True),
                                           (".config/klock/klock.toml.d", True), (".config/klock/klock.tml", True),
                                           (".klock/klock.toml", True), (".config/klock/klock.toml.rpmsave", True),
                                           (".config/klock/staging.toml", False)])
def test_a_file_that_is_not_read_gets_a_warning(make_klock, tmp_path, file, is_slip):
    klock = make_klock()
    os.makedirs(os.path.dirname(f"{klock.directory}/home/{file}"), exist_ok=True)
    klock.let(f"home/{file}")
    done = klock.run("run", tmp_path.name, "true")
    assert done.status == 0 and (f"does not read {klock.directory}/home/{file};" in done.err if is_slip else done.err == "")


@pytest.mark.parametrize("file, line, warns", [
    ("default/klock", "KLOCK_URL=redis://db1", True), ("klock/production.toml", 'url = "redis://db1"', True),
    ("klock/klock/klock.toml", 'url = "redis://db1"', True), ("klock/slow.toml", 'ttl = "2m"', False),
    ("environment", "KLOCK_URL=redis://db1", True), ("profile.d/klock.sh", "export KLOCK_URL=redis://db1", True),
    ("environment", "url=https://db1", False), ("default/klock", "# KLOCK_URL=redis://db1", False)])
def test_a_server_in_a_system_file_that_is_not_read_gets_a_warning(make_klock, tmp_path, file, line, warns):
    (tmp_path / "upper" / file).parent.mkdir(parents=True)
    (tmp_path / "upper" / file).write_text(line + "\n")
    (tmp_path / "scratch").mkdir()
    klock = make_klock()
    mounted = after_mounts(f"mount -t overlay -o lowerdir=/etc,upperdir={tmp_path}/upper,workdir={tmp_path}/scratch none /etc")
    done = klock.start_program(*mounted, klock.path, "run", tmp_path.name, "true")
    assert (done.wait(), f"does not read the URL in /etc/{file}" in done.err, bool(done.err)) == (0, warns, warns)


def test_a_file_that_is_not_read_may_have_the_prefix_of_a_url(on_local):
    os.makedirs(f"{on_local.directory}/home", exist_ok=True)
    on_local.let("home/.klock.toml")
    assert "does not read" in on_local.run("run", "n", "true").err
    assert on_local.run("run", "--prefix", "p:", "n", "true").err == ""


def test_a_named_file_that_drops_the_usual_url_gets_a_warning(make_klock, tmp_path):
    klock = make_klock()
    usual = pathlib.Path(klock.directory, "config/klock/klock.toml")
    usual.parent.mkdir(parents=True)
    usual.write_text("url = 'unix:///nowhere.sock'\n")
    (tmp_path / "job.toml").write_text("max-hold = '1h'\n")
    assert "has no url" in klock.run("run", "--config", tmp_path / "job.toml", tmp_path.name, "true").err
    assert klock.run("run", "--config", "/dev/null", tmp_path.name, "true").err == ""


def test_a_named_file_that_drops_the_usual_prefix_gets_a_warning(make_klock, tmp_path):
    klock = make_klock()
    usual, named = pathlib.Path(klock.directory, "config/klock/klock.toml"), tmp_path / "job.toml"
    usual.parent.mkdir(parents=True)
    url = f"url = 'local:{tmp_path}'\n"
    usual.write_text(url + "prefix = 'prod:'\n")
    for text, is_told in (url, True), (url + "prefix = 'klock:'", False), (f"url = 'local:{klock.directory}'", False):
        named.write_text(text)
        done = klock.run("run", "--config", named, "n", "true")
        assert (done.status, "has no prefix" in done.err, bool(done.err)) == (0, is_told, is_told)


def test_a_password_without_a_url_gets_a_warning(make_klock, tmp_path):
    klock, env = make_klock(), {"KLOCK_PASSWORD_FILE": "password"}
    assert "but no URL" in klock.run("run", tmp_path.name, "true", env=env).err
    assert "but no URL" in klock.run("run", "--sentinel-user", "batch", tmp_path.name, "true").err
    assert klock.run("run", "--url", "local:", tmp_path.name, "true", env=env).err == ""


def test_a_redis_key_without_a_url_gets_a_warning(make_klock, tmp_path):
    klock, words = make_klock(), ["--key", f"lock:{tmp_path.name}", "n", "true"]
    assert "no URL is set" in klock.run("run", *words).err
    assert klock.run("run", "--url", "local:", *words).err == ""


def test_a_key_in_place_of_its_path_is_not_printed(on_redis):
    done = on_redis.run("run", "-v", "n", "true", env={"KLOCK_TLS_CERT": "c", "KLOCK_TLS_KEY": "-----BEGIN PRIVATE KEY-----\nsecret"})
    assert done.status == 78 and "KLOCK_TLS_KEY" in done.err and "secret" not in done.err


def test_following_until_a_time_of_day_looks_ahead(on_local):
    follower = on_local.start("log", "-f", "--until", "23:00", env=after_noon())
    assert on_local.run("run", "n", "true").status == 0
    wait_until(lambda: "released" in follower.out, what="the event is shown")
    assert follower.status is None and follower.err == ""


def test_replicas_in_the_file_do_not_apply_to_the_local_store(on_local, tmp_path):
    (tmp_path / "klock.toml").write_text("wait-replicas = 1\n")
    done = on_local.run("run", "--url", on_local.url, "n", "true", env={"KLOCK_CONFIG": str(tmp_path / "klock.toml")})
    assert (done.status, done.err) == (0, "")


def test_the_doctor_warns_of_an_accident_even_if_klock_is_told_to_be_quiet(on_local, tmp_path):
    (tmp_path / "klock.toml").write_text("quiet = true\n")
    env = {"KLOCK_PREFIX": '"app:"', "KLOCK_CONFIG": str(tmp_path / "klock.toml")}
    assert on_local.run("run", "n", "true", env=env).err == ""
    assert "a quote" in on_local.run("doctor", env=env).err


@pytest.mark.parametrize("before, warns", [("# managed by ansible", True), ("# store\\n", True), ('# ttl = "2m"', True),
                                           ("# folded by echo ", True), ("# ", False), ("#", False), ("#\n# as in ", False)])
@pytest.mark.parametrize("line", ['url = "{}"', "url='{}'"])
def test_a_url_that_was_appended_to_a_comment_gets_a_warning(make_klock, tmp_path, before, warns, line):
    path = tmp_path / ".config/klock/klock.toml"
    path.parent.mkdir(parents=True)
    path.write_text(before + line.format("redis://127.0.0.1:1") + "\n")
    done = make_klock().run("status", tmp_path.name, env={"HOME": str(tmp_path), "XDG_CONFIG_HOME": "", "KLOCK_CONFIG": ""})
    assert "free" in done.out and ("part of a comment" in done.err) == warns


def test_an_unusual_file_that_a_link_leads_to_gets_no_warning(on_local):
    on_local.let("home/.klock.toml")
    os.mkdir(f"{on_local.directory}/config/klock")
    os.symlink("../../home/.klock.toml", f"{on_local.directory}/config/klock/klock.toml")
    assert on_local.run("run", "n", "true").err == ""


@pytest.mark.parametrize("xdg, warning", [("", "the prefix in"), ("/nowhere", "is not read, as HOME or XDG_CONFIG_HOME")])
def test_a_setting_that_gets_lost_in_the_home_directory(make_klock, local_directory, tmp_path, xdg, warning):
    klock = make_klock()
    file = pathlib.Path(klock.directory, "home/.config/klock/klock.toml")
    file.parent.mkdir(parents=True)
    file.write_text(f'url = "local:{local_directory}" # oursprefix = "a:"\n')
    done = klock.run("run", tmp_path.name, "true", env={"XDG_CONFIG_HOME": xdg})
    assert done.status == 0 and warning in done.err


def test_a_file_that_is_not_read_is_not_searched_for_comments(on_local):
    os.makedirs(f"{on_local.directory}/home/.config/klock")
    with open(f"{on_local.directory}/home/.config/klock/klock.toml", "w") as file:
        file.write('ttl = "2m"\nprefix = "app:"\n')
    assert "part of a comment" not in on_local.run("run", "n", "true", env={"KLOCK_CONFIG": ""}).err


@pytest.mark.parametrize("key, warning", [("quarterly", "never changes"), ("FY2026", "--once-ttl 365d")])
def test_a_word_for_a_quarter_or_a_year_gets_a_warning(on_local, key, warning):
    assert warning in on_local.run("run", "--once", key, "n", "true").err


@pytest.mark.parametrize("prefix, cause", [("app:;", "';'"), ("app:,", "','"), ("app:\\n", "line break"), ("=app:", "'='")])
def test_punctuation_around_a_prefix_gets_a_warning(on_local, prefix, cause):
    done = on_local.run("run", "n", "true", env={"KLOCK_PREFIX": prefix})
    assert done.status == 0 and cause in done.err


def test_a_lock_file_in_a_volume_of_kubernetes_gets_a_warning(on_redis):
    os.mkdir(f"{on_redis.directory}/..2026_12_29_00_10_27.4711")
    os.symlink("..2026_12_29_00_10_27.4711/job.sh", f"{on_redis.directory}/job.sh")
    done = on_redis.run("flock", "job.sh", "true")
    assert done.status == 0 and "differs in each pod" in done.err


@pytest.mark.parametrize("path, warns", [("current/f", True), ("releases/1/f", False), ("f", False),
                                         ("my-app/f", True), ("my-app-1.1/f", False)])
def test_a_lock_file_in_the_current_release_gets_a_warning(on_redis, path, warns):
    for release in "1", "12":
        os.makedirs(f"{on_redis.directory}/releases/{release}")
    os.symlink("releases/12", f"{on_redis.directory}/current")
    for version in "1.1", "1.2":
        os.mkdir(f"{on_redis.directory}/my-app-{version}")
    os.symlink("my-app-1.2", f"{on_redis.directory}/my-app")
    done = on_redis.run("flock", path, "true")
    assert (done.status, "changes with each deployment" in done.err, bool(done.err)) == (0, warns, warns)


@pytest.mark.parametrize("line", ["klock flock LINK/f true", "cd LINK; klock flock f true", "ln -s LINK/f g; klock flock g true",
                                  "cd LINK; klock flock 9 9>f", "echo 'exec 9<$0; klock flock 9' >LINK/job; sh LINK/job"])
@pytest.mark.parametrize("link, target, warns", [
    ("current", "any", True), ("latest", "build-482", True), ("live", "releases/42", True), ("repo", ".worktrees/3f9a01c", True), ("www", "blue", True),
    ("shop", "v41", True), ("shop", "2026-12-30_1010", True), ("shop", "build-416", True), ("shop", "builds/416", True),
    ("tomcat", "apache-tomcat-9.0.80", True), ("data", "disks/nvme0n1", False)])
def test_a_link_that_leads_into_a_release_gets_a_warning(on_redis, line, link, target, warns):
    done = shells.run(on_redis, f"mkdir -p {target}; ln -s {target} {link}; " + line.replace("LINK", link))
    assert (done.status, "changes with each deployment" in done.err, bool(done.err)) == (0, warns, warns)


@pytest.mark.parametrize("line", ["klock flock current/tmp/f true", "cd current; klock flock ../../shared/tmp/f true"])
def test_a_path_that_leads_out_of_the_release_again_gets_no_warning(on_redis, line):
    done = shells.run(on_redis, f"mkdir -p releases/1 shared/tmp; ln -s releases/1 current; ln -s ../../shared/tmp current; {line}")
    assert (done.status, done.err) == (0, "")


def test_a_parameter_of_a_local_url_gets_a_warning(make_klock, tmp_path):
    done = make_klock(f"local:{tmp_path}/locks?ttl=2m").run("run", "n", "true")
    assert done.status == 0 and "has a parameter in its path" in done.err


def test_the_cross_user_directory_as_a_store_gets_a_warning(make_klock):
    assert "belongs to the default store" in make_klock("local:/run/lock/klock.all/").run("status", "free-name").err


def test_a_stray_word_before_the_name_sync_gets_a_warning(on_local):
    assert "'3' was taken as the lock's name" in on_local.run("run", "-n", "3", "sync", "/bin/true").err
    assert "'0' was taken as the lock's name" in on_local.run("run", "-n", "0", "sync", "--", "/bin/true").err
    assert on_local.run("run", "-n", "3", "--", "sync", "/bin/true").err == ""


@pytest.mark.parametrize("value, warns", [("7", True), ('"7d"', False), ("604800", False)])
def test_a_small_number_as_once_ttl_in_the_file_gets_a_warning(on_local, tmp_path, value, warns):
    (tmp_path / "settings.toml").write_text(f"once-ttl = {value}\n")
    done = on_local.run("run", "--config", str(tmp_path / "settings.toml"), "--once", "2026-12-29", "n", "true")
    assert (done.status, "ends after 7s" in done.err, bool(done.err)) == (0, warns, warns)


def test_a_script_that_has_become_the_outcome_file_is_kept(on_local):
    done = shells.run(on_local, "echo '#!/bin/sh' >job; chmod +x job; klock run n --outcome-file $EMPTY ./job true; cat job")
    assert done.out == "#!/bin/sh\n" and "is a program" in done.err
