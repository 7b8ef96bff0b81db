# SPDX-License-Identifier: MIT
"""Settings, files and times as people and other programs write them: understood, or the real cause is named."""
import json
import pathlib
import time

import pytest
from support import shells
from support.proc import wait_until


@pytest.mark.parametrize("prefix, cause", [
    ('"app:"', "begins with a quote"), ("app:'", "ends with a quote"), ("\u201capp:\u201d", "typographic quote (U+201C)"),
    ("app:\u00a0", "no-break space"), ("app\u200b:", "invisible character (U+200B)")])
def test_a_prefix_by_accident_is_refused_in_the_environment_and_stays_in_an_option(on_redis, client, prefix, cause):
    done = on_redis.run("run", "n", "echo", "ran", env={"KLOCK_PREFIX": prefix})
    assert (done.status, done.out, done.err.count("\n")) == (78, "", 1) and "KLOCK_PREFIX" in done.err and cause in done.err
    holder = on_redis.hold("n", "--prefix", prefix)
    assert "--prefix" in holder.err and cause in holder.err and holder.err.count("\n") == 1
    assert client.exists(prefix + "n")
    assert on_redis.run("run", "-q", "--prefix", prefix, "m", "true").err == ""


@pytest.mark.parametrize("end, cause", [(" ", "ends with a space"), ('"', "quote"), (" # shared", "comment")])
def test_a_directory_by_accident_is_refused_in_the_environment_and_stays_in_an_option(make_klock, tmp_path, end, cause):
    klock = make_klock(f"local:{tmp_path}/locks{end}")
    done = klock.run("run", "n", "true")
    assert done.status == 78 and "KLOCK_URL" in done.err and cause in done.err and not (tmp_path / f"locks{end}").exists()
    done = klock.run("run", "--url", klock.url, "n", "true")
    assert done.status == 0 and "--url" in done.err and cause in done.err and (tmp_path / f"locks{end}").is_dir()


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
    ":1: not valid TOML: Encountered invalid utf-8": 'ttl = "30s"\n'.encode("utf-16"),
    ":2: not valid TOML: Encountered invalid utf-8": 'ttl = "30s"\n# ge\u00e4ndert\n'.encode("latin-1"),
    ":2: not valid TOML: Error while parsing key": '# \u201cx\u201d\nttl\u00a0= "30s"\n'.encode(),
    "could not determine value type; the value needs quotes": "\ufeffttl = \u201c30s\u201d\n".encode(),
    ":1: not valid TOML: Error while parsing key-value pair": 'kill\u2013after = "3s"\n'.encode(),
    "expected '\\n' after '\\r'": b"# first\rttl = 30\r",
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


def test_a_byte_order_mark_and_crlf_change_nothing_in_a_configuration_file(on_local, tmp_path):
    (tmp_path / "klock.toml").write_bytes(b'\xef\xbb\xbfprefix = "app:"\r\n# a comment\r\n\r\nttl = 30\r\n')
    done = on_local.run("run", "-v", "--config", tmp_path / "klock.toml", "n", "true")
    assert done.status == 0 and "prefix app: (" in done.err and f"ttl 30s ({tmp_path}/klock.toml:4)" in done.err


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
    assert events("--since", "3600", "hours") == ["acquired", "released"]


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


def test_the_log_finds_what_list_finds(on_local, tmp_path):
    assert on_local.run("run", "job[1]", "true").status == 0 and on_local.run("flock", tmp_path / "f.lock", "true").status == 0
    for pattern in "job[1]", f"{tmp_path}/*.lock":
        assert "acquired" in on_local.run("log", pattern).out, pattern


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


def test_an_empty_pipe_as_the_configuration_gets_a_warning(on_local):
    done = shells.run(on_local, "klock run --config <(false) n true")
    assert done.status == 0 and "empty pipe" in done.err and done.err.count("\n") == 1


def test_a_database_that_depends_on_the_account_is_refused(make_klock, postgres):
    done = make_klock(f"postgres://127.0.0.1:{postgres.port}/").run("status", "n")
    assert done.status == 78 and "each account would have locks of its own" in done.err


def test_a_pipe_in_the_environment_serves_only_the_outer_klock(on_local):
    done = shells.run(on_local, """KLOCK_CONFIG=<(echo 'prefix = "p:"') klock run n klock run m echo ran""")
    assert (done.status, done.out) == (78, "") and "empty pipe" in done.err


def test_a_named_file_that_drops_the_usual_url_is_refused(make_klock, tmp_path):
    klock = make_klock()
    usual = pathlib.Path(klock.directory, "config/klock/klock.toml")
    usual.parent.mkdir(parents=True)
    usual.write_text("url = 'unix:///nowhere.sock'\n")
    (tmp_path / "job.toml").write_text("max-hold = '1h'\n")
    done = klock.run("run", "--config", tmp_path / "job.toml", tmp_path.name, "true")
    assert done.status == 78 and f"{usual} sets the url, but is not read" in done.err
    assert klock.run("run", "--config", "/dev/null", tmp_path.name, "true").err == ""


def test_a_named_file_that_drops_the_usual_prefix_is_refused(make_klock, tmp_path):
    klock = make_klock()
    usual, named = pathlib.Path(klock.directory, "config/klock/klock.toml"), tmp_path / "job.toml"
    usual.parent.mkdir(parents=True)
    url = f"url = 'local:{tmp_path}'\n"
    usual.write_text(url + "prefix = 'prod:'\n")
    for text, is_refused in (url, True), (url + "prefix = 'klock:'", False), (f"url = 'local:{klock.directory}'", False):
        named.write_text(text)
        done = klock.run("run", "--config", named, "n", "true")
        assert (done.status, "sets the prefix" in done.err, bool(done.err)) == (78 if is_refused else 0, is_refused, is_refused)


def test_a_password_without_a_url_is_refused(make_klock, tmp_path):
    klock, env = make_klock(), {"KLOCK_PASSWORD_FILE": "password"}
    for done in klock.run("run", tmp_path.name, "true", env=env), klock.run("run", "--sentinel-user", "batch", tmp_path.name, "true"):
        assert done.status == 78 and "but no URL" in done.err
    assert klock.run("run", "--url", "local:", tmp_path.name, "true", env=env).err == ""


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
    (tmp_path / "klock.toml").write_text("""quiet = true\nprefix = '"app:"'\n""")
    env = {"KLOCK_CONFIG": str(tmp_path / "klock.toml")}
    assert on_local.run("run", "n", "true", env=env).err == ""
    assert "a quote" in on_local.run("doctor", env=env).err


def test_a_setting_that_gets_lost_in_the_home_directory_is_refused(make_klock, local_directory, tmp_path):
    klock = make_klock()
    file = pathlib.Path(klock.directory, "home/.config/klock/klock.toml")
    file.parent.mkdir(parents=True)
    file.write_text(f'url = "local:{local_directory}"\n')
    done = klock.run("run", tmp_path.name, "true", env={"XDG_CONFIG_HOME": "/nowhere"})
    assert done.status == 78 and "is not read, as HOME or XDG_CONFIG_HOME" in done.err


def test_a_script_that_has_become_the_outcome_file_is_kept(on_local):
    done = shells.run(on_local, "echo '#!/bin/sh' >job; chmod +x job; klock run n --outcome-file $EMPTY ./job true; cat job")
    assert done.out == "#!/bin/sh\n" and "is a program" in done.err
