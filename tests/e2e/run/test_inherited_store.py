# SPDX-License-Identifier: MIT
"""A command or shell that has a hold finds it with the plain name."""
import pathlib
import shutil

import pytest
from support import shells
from support.certificates import Authority

SECRET = "s3cr3t-word"


def says(klock, text, **env):
    script = shells.run(klock, "set -e; " + text, timeout=30, env=env)
    assert (script.status, script.err) == (0, ""), script.out
    return script.out


@pytest.mark.parametrize("options", ["--url $R", "--prefix ''", "--key 'a, b%=c'", "--url $R --prefix p: --key k"])
def test_every_subcommand_finds_it(on_local, redis, options):
    text = f"""eval "$(klock acquire {options} n)"; klock check n; klock renew n; klock status n >/dev/null
        test "$(klock run --once k n printenv KLOCK_FENCE)" = $KLOCK_FENCE; klock once show n k >/dev/null
        klock log n | grep -c acquired; klock wait -q -w 0 n || echo $?; klock acquire -q n >/dev/null || echo $?
        klock release n; klock check n || echo $?; klock status {options} n >/dev/null || echo free
        eval "$(klock acquire --no-keeper --ttl 1h {options} n)"; klock force-release -q --yes n; klock check n || echo $?"""
    assert says(on_local, text, R=redis.url).split() == ["1", "75", "75", "1", "free", "1"]


def test_the_locks_of_a_run(on_local, redis):
    says(on_local, "klock run --url $R --key k --also b a -c 'klock check a && klock run a --also b -- klock check b'", R=redis.url)


def test_one_name_in_two_stores(on_local, redis):
    text = """eval "$(klock acquire --url $R n)"; eval "$(klock acquire --url $KLOCK_URL n)"
        klock release n; klock status --url $R n >/dev/null; klock release n; klock check n || echo over"""
    assert says(on_local, text, R=redis.url) == "over\n"


@pytest.mark.parametrize("then", ["klock run -qn other", "klock run -qn --also other n", "klock run -qn --url $KLOCK_URL n",
                                  "KLOCK_URL=$KLOCK_URL/ klock run -qn n", "klock release n; klock run -qn n"])
def test_what_still_goes_to_the_configured_store(on_local, redis, then):
    on_local.hold("other" if "other" in then else "n")
    assert says(on_local, f'eval "$(klock acquire --url $R n)"; {then} true || echo $?', R=redis.url) == "75\n"


@pytest.mark.parametrize("text", ['eval "$(klock acquire --url $R n)";', "KLOCK_URL=$R klock run n --"])
def test_klock_held_alone_is_enough(on_local, redis, text):
    says(on_local, text + " env -u KLOCK_URL -u KLOCK_TOKEN -u KLOCK_PLACES klock check n", R=redis.url)


def test_tls_files_after_cd(on_local, make_redis, tmp_path):
    authority = Authority(tmp_path / "authority")
    authority.sign("server")
    shutil.copy(authority.ca, f"{on_local.directory}/ca")
    says(on_local, 'eval "$(klock acquire --url $R --tls-ca ca n)"; cd /; KLOCK_TLS_SERVER_NAME=other klock check n',
         R=make_redis(tls=authority.options()).tls_url)


@pytest.mark.parametrize("before, options", [
    ("export KLOCK_URL=$FULL", "--prefix p:"), ("export REDISCLI_AUTH=$SECRET", "--url $R"), ("unset KLOCK_URL", "--config file")])
def test_a_password_is_found_again_but_not_passed_on(on_local, make_redis, before, options):
    url = make_redis("--requirepass", SECRET).url
    full = url.replace("//", f"//:{SECRET}@")
    pathlib.Path(on_local.directory, "file").write_text(f'url = "{full}"\n')
    text = f'{before}; text=$(klock acquire {options} n); eval "$text"; echo "$text"; cd /; klock check n; klock run n klock check n'
    assert SECRET not in says(on_local, text, R=url, FULL=full, SECRET=SECRET)


def test_the_password_of_the_configured_server_goes_to_no_other(on_redis, make_redis):
    other = make_redis()
    says(on_redis, 'eval "$(REDISCLI_AUTH= klock acquire --url $R n)"; klock check n', R=other.url, REDISCLI_AUTH=SECRET)
    assert "cmdstat_auth" not in other.client().info("commandstats")


def test_settings_from_a_pipe_are_not_used_up(on_local):
    says(on_local, """eval "$(klock acquire --prefix p: n)"; klock check --config <(echo 'prefix = "p:"') n""")


def test_junk_is_left_out(on_local):
    text = """eval "$(klock acquire n)"; id=${KLOCK_TOKEN:0:12}
        for junk in , "$id," "$id,name=%" "$id,name=n,url" "$id,key=k"; do KLOCK_PLACES=$junk klock run n klock check n; done"""
    says(on_local, text)


@pytest.mark.parametrize("outer, inner", [("--url local:$PWD/locks", ""), ("--prefix a:", "--url $KLOCK_URL")])
def test_a_run_that_means_another_lock_of_the_name_does_not_join(on_redis, outer, inner):
    on_redis.hold("n")
    assert says(on_redis, f"klock run {outer} n -- klock run -qn {inner} n true || echo $?") == "75\n"


TWO_FILES = """echo 'prefix = "staging:"' >staging; : >production; """


@pytest.mark.parametrize("run", ["klock run --config {}", "env KLOCK_CONFIG={} klock run"])
def test_the_default_prefix_of_a_named_file_is_another_lock(on_local, run):
    on_local.hold("n")
    assert says(on_local, TWO_FILES + f"{run.format('staging')} n -- {run.format('production')} -qn n true || echo $?") == "75\n"


def test_a_relative_configuration_in_another_directory_is_another_lock(on_local):
    on_local.hold("n")
    text = "mkdir d; mv staging f; mv production d/f; KLOCK_CONFIG=f klock run n -c 'cd d; klock run -qn n true' || echo $?"
    assert says(on_local, TWO_FILES + text) == "75\n"


@pytest.mark.parametrize("call", ["klock {} --config $e n", "KLOCK_CONFIG=$e klock {} n", "KLOCK_PREFIX=$e: klock {} n"])
def test_a_release_ends_the_hold_that_was_acquired_with_its_settings(on_local, call):
    text = f"""for e in production staging; do eval "$({call.format('acquire')})"; done; e=production; {call.format('release')}"""
    says(on_local, TWO_FILES + text + "; klock check --prefix staging: n")


def test_a_released_hold_is_forgotten_at_once(every_store):
    every_store.hold("n")
    text = 'for i in 1 2 3; do eval "$(klock acquire --ttl 1h --prefix p: n)"; klock release n; klock run -qn n true || echo $?; done'
    assert says(every_store, text) == "75\n" * 3


@pytest.mark.parametrize("options", ["--url $R", "--prefix p:", "--key k", ""])
def test_a_run_that_starts_after_the_end_of_its_caller_warns_of_the_other_lock(on_local, redis, options):
    inner = 'trap "" HUP; until [ -e go ]; do sleep 0.02; done; klock run n true'
    done = shells.run(on_local, f"{{ klock run {options} n -c '({inner}) &'; touch go; }} | cat", env={"R": redis.url})
    assert "the calling run has ended" in done.err if options else done.err == ""


@pytest.mark.parametrize("options", ["--url $R", "--prefix p:"])
@pytest.mark.parametrize("names", ["a --also b", "b --also a"])
def test_a_further_name_that_leads_away_from_the_hold_does_not_wait_for_it(on_local, redis, options, names):
    done = shells.run(on_local, f"klock run {options} a -- klock run {names} true", env={"R": redis.url})
    assert (done.status, done.err) == (0, "")
    says(on_local, f"klock run {options} a -- klock run {options} {names} true", R=redis.url)
