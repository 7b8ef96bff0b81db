# SPDX-License-Identifier: MIT
"""The alerts of klock-cookbook(7): their cron lines are run, and promtool judges their rules."""
import json
import subprocess
import time

from support import each
from support.cookbook import Kitchen, blocks, cron_command, inline_commands, sections
from support.proc import wait_until

JOB, PROBE, EXPORT, RULES = blocks("Alert on a missed job")


def cron(kitchen, line):
    return kitchen.shell(cron_command(line))


def promtool(*words, **more):
    done = subprocess.run(["promtool", *words], capture_output=True, text=True, check=False, **more)
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_probe(store, tmp_path):
    kitchen = Kitchen(store, tmp_path / "kitchen")
    store.run("run", "--expect", "1ms", "report", "-c", "sleep 0.01; false")
    done = cron(kitchen, PROBE)
    assert done.status == 1 and done.out.startswith("report: ")
    store.run("run", "--expect", "26h", "report", "true")
    done = cron(kitchen, PROBE)
    assert (done.status, done.out, done.err) == (0, "", "")
    store.run("run", "report", "false")
    done = cron(kitchen, PROBE)
    assert done.status == 1 and done.out.startswith("report: failed: ")


def test_the_rules_fire_on_the_exported_metrics(on_redis, tmp_path):
    kitchen = Kitchen(on_redis, tmp_path / "kitchen")
    kitchen.logs("nightly-report")
    assert cron(kitchen, JOB).status == 0
    on_redis.run("run", "--expect", "1ms", "broken", "false")
    for name, command in ("backup:db1", "false"), ("backup:db2", "true"), ("report", "false"):
        on_redis.run("run", "--job", name, "backup", command)
    on_redis.run("pause", "--for", "2d", "report")
    on_redis.hold("busy")
    on_redis.queue("busy", 4)
    assert cron(kitchen, PROBE).status == 1
    done = cron(kitchen, EXPORT.replace("/var/lib/prometheus/node-exporter", str(tmp_path)))
    assert (done.status, done.out, done.err) == (0, "", "")
    metrics = (tmp_path / "klock.prom").read_text()
    promtool("check", "metrics", input=metrics)
    (tmp_path / "rules.yml").write_text(RULES)
    promtool("check", "rules", "rules.yml", cwd=tmp_path)

    # The time of promtool begins at 0 and goes on in steps of 5 minutes. So does the age of the hold.
    series = [{"series": 'node_textfile_mtime_seconds{file="/x/klock.prom"}', "values": "0+300x12"}]
    for name, value in (line.rsplit(" ", 1) for line in metrics.splitlines() if line.startswith("klock_")):
        if "timestamp" in name and float(value) > 0:
            assert abs(float(value) - time.time()) < 600
            value = "1"
        step = 300 if name.startswith("klock_oldest_hold") and float(value) > 0 else 0
        if "_bucket" not in name:
            series.append({"series": name, "values": f"{value}+{step}x340"})
    series[0]["values"] += " 3600+0x328"

    def firing(at, *alerts):
        samples = [{"labels": "{" + labels + "}", "value": 1} for labels in alerts]
        return {"expr": 'count by (alertname, group, name) (ALERTS{alertstate="firing"})', "eval_time": at, "exp_samples": samples}

    early = ('alertname="KlockLastRunFailed",name="broken"', 'alertname="KlockLastRunFailed",name="backup:db1"',
             'alertname="KlockWaitersPileUp",group="busy"', 'alertname="KlockJobLate",name="broken"')
    late = (*early, 'alertname="KlockHoldTooLong",group="busy"', 'alertname="KlockMetricsStale"')
    paused = 'alertname="KlockJobPausedTooLong",name="report"'
    tests = [{"interval": "5m", "input_series": series,
              "promql_expr_test": [firing("5m"), firing("30m", *early), firing("25h", *late), firing("27h", *late, paused)]},
             {"interval": "5m", "input_series": [], "promql_expr_test": [firing("30m", 'alertname="KlockJobLate"')]}]
    (tmp_path / "tests.yml").write_text(json.dumps({"rule_files": ["rules.yml"], "evaluation_interval": "5m", "tests": tests}))
    promtool("test", "rules", "tests.yml", cwd=tmp_path)

    listing, forget = inline_commands(sections()["Alert on a missed job"])
    assert "broken" in kitchen.shell(listing).out
    assert [kitchen.shell(forget.replace("report", name)).status for name in ("broken", "backup:db1")] == [0, 0]
    assert cron(kitchen, PROBE).status == 0
    assert not kitchen.left_out("Alert on a missed job")


def test_the_rule_for_a_batch_fires_only_after_half_an_hour_without_progress(on_redis, tmp_path):
    each.start(on_redis, [".", "a", "b"], "-c", each.GATED)
    wait_until(lambda: on_redis.state("n")["batch"], timeout=20, what="the call has a report")
    metrics = on_redis.run("jobs", "--prometheus").out
    promtool("check", "metrics", input=metrics)
    series = dict(line.rsplit(" ", 1) for line in metrics.splitlines() if line.startswith("klock_batch_"))
    assert list(series.values()) == ["3", "1", "0"]
    items, done, _ = series

    def scene(values, **alerts):
        return {"interval": "5m", "input_series": [{"series": items, "values": "100x24"}, {"series": done, "values": values}],
                "promql_expr_test": [{"expr": 'count by (name) (ALERTS{alertname="KlockBatchStalled",alertstate="firing"})',
                                      "eval_time": at.removeprefix("at"),
                                      "exp_samples": [{"labels": '{name="n"}', "value": 1}] if fires else []}
                                     for at, fires in alerts.items()]}

    tests = [scene("1+1x4 5x20", at40m=False, at60m=True), scene("0x24", at25m=False, at40m=True),
             scene("1+1x24", at60m=False), scene("100x24", at60m=False), scene("1x8 stale", at40m=True, at60m=False)]
    (tmp_path / "rules.yml").write_text(RULES)
    (tmp_path / "tests.yml").write_text(json.dumps({"rule_files": ["rules.yml"], "evaluation_interval": "5m", "tests": tests}))
    promtool("test", "rules", "tests.yml", cwd=tmp_path)
