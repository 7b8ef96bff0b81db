# SPDX-License-Identifier: MIT
"""quickstart, make-packages and the CMake files on systems that lack something. They build a tiny program in place of klock."""

import pathlib
import re
import shutil
import subprocess

import pexpect
import pytest

from packages import TOP, said_by

COPIED = ["CHANGELOG.md", "CMakeLists.txt", "CMakePresets.json", "LICENSE", "completions", "packaging", "src/cmake",
          "src/store/postgres/wire", "build/libpq"]
TARGETS = """add_library(klock_store_postgres main.cpp)
add_executable(klock main.cpp)
set_target_properties(klock PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
"""
PROGRAM = "#include <stdio.h>\nint main(int, char** words) { while (*++words) puts(*words); }\n"
DYNAMIC = "packaging/quickstart: building a dynamic klock, as a static link is not possible here: "


class System:
    """A checkout, and a PATH with this machine's programs except those that install packages."""

    def __init__(self, top):
        self.top = top
        subprocess.run(["cp", "-rL", "--parents", *(name for name in COPIED if (TOP / name).exists()), top], cwd=TOP, check=True)
        self.write("src/CMakeLists.txt", TARGETS)
        self.write("src/main.cpp", PROGRAM)
        (top / "bin").mkdir()
        for program in pathlib.Path("/usr/bin").iterdir():
            (top / "bin" / program.name).symlink_to(program)
        self.remove("apt-get", "dpkg-query", "sudo")
        self.env = {"PATH": f"{top}/bin", "TMPDIR": str(top), "PKG_CONFIG_PATH": str(top)}

    def write(self, name, text):
        path = self.top / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)  # It may be a link to a real program.
        path.write_text(text)
        return path

    def script(self, name, text):
        self.write(name, f"#!/bin/sh\n{text}\n").chmod(0o755)

    def remove(self, *programs):
        for name in programs:
            (self.top / "bin" / name).unlink(missing_ok=True)

    def library(self, name, version, libs=""):
        self.write(f"{name}.pc", f"Name: {name}\nDescription:\nVersion: {version}\nLibs: {libs}\n")

    def run(self, *command, status=0):
        ran = subprocess.run(command, cwd=self.top, env=self.env, capture_output=True, text=True, timeout=600)
        assert ran.returncode == status, ran.stdout + ran.stderr
        return ran

    def quickstart(self, status=0):
        """The lines of its standard error."""
        ran = self.run("packaging/quickstart", "job", status=status)
        assert ran.stdout == ("" if status else "run\njob\n")
        return ran.stderr.splitlines()

    def quickstart_on_a_terminal(self):
        """The lines that the terminal shows."""
        said, status = pexpect.run(f"{self.top}/packaging/quickstart job", cwd=self.top, env=self.env, encoding="utf8", timeout=600, withexitstatus=True)
        assert status == 0, said
        return said.splitlines()

    def lacks_packages(self, *names):
        """Has an apt, which fails if it is asked to install something."""
        self.script("bin/dpkg-query", f'shift 3; for name; do case " {" ".join(names)} " in *" $name "*) ;; *) echo "installed $name"; esac; done')
        self.script("bin/apt-get", '[ "$2" = update ]')
        self.script("packaging/fetch-libpq", "")

    def is_static(self):
        return "INTERP" not in said_by("readelf", "--program-headers", self.top / "build/release/klock")


@pytest.fixture
def system(tmp_path):
    yield System(tmp_path)
    shutil.rmtree(tmp_path / "bin")


def test_without_apt_and_ninja_it_builds_silently(system):
    system.remove("ninja")
    assert system.quickstart() == []
    assert system.is_static()
    assert not list(system.top.glob("*.log"))


@pytest.mark.parametrize("absent", ["ninja", "make"])
def test_a_terminal_sees_the_steps_and_the_progress_only_when_something_is_built(system, absent):
    def shape(lines):
        return [re.sub(r"packaging/quickstart: (step \d) of 4: .*|  \[ *\d+(%)\] klock", r"\1\2", line) for line in lines]

    system.remove(absent)
    assert shape(system.quickstart_on_a_terminal()) == ["step 1", "step 2", "step 3", "%", "step 4", "%_store_postgres", "run", "job"]
    assert system.quickstart_on_a_terminal() == ["run", "job"]
    system.write("src/main.cpp", PROGRAM + "\n")
    assert shape(system.quickstart_on_a_terminal()) == ["%", "%_store_postgres", "run", "job"]


def test_without_arguments_the_steps_are_named_even_without_a_terminal(system):
    system.write("src/main.cpp", "#error stop\n")
    lines = system.run("packaging/quickstart", status=70).stderr.splitlines()
    assert [line.split(": ")[-1] for line in lines[:3]] == ["install the packages", "configure the build", "build klock"]


@pytest.mark.parametrize("sudo", [None, "exit 1"], ids=["without sudo", "sudo refuses"])
def test_an_ordinary_user_gets_a_build_although_an_optional_package_is_missing(system, sudo):
    system.lacks_packages("ninja-build")
    system.remove("ninja")
    if sudo:
        system.script("bin/sudo", sudo)
    system.env["EUID"] = "1000"  # bash takes the user's id from the environment.
    assert "cannot install ninja-build: that needs root or sudo" in system.run("packaging/install-packages", "build", status=69).stderr
    assert system.quickstart() == []


def test_a_package_that_apt_lacks_is_named_and_the_build_goes_on(system):
    system.write("packaging/debian-packages", "build no-such-package\n")
    system.lacks_packages("no-such-package")
    system.script("bin/sudo", 'exec "$@"')
    assert "packaging/quickstart: cannot install no-such-package: apt has no such package; going on without" in system.quickstart_on_a_terminal()


def test_later_output_does_not_overwrite_that_of_install_packages(system):
    system.run("sh", "-c", "{ packaging/install-packages build; echo later >&2; } 2>said")
    first, second = (system.top / "said").read_text().splitlines()
    assert first.startswith("packaging/install-packages: there is no apt") and second == "later"


def test_a_missing_archive_gives_a_dynamic_program_but_no_package(system):
    system.library("hiredis", "1.2", "-lnowhere")
    assert system.quickstart() == [DYNAMIC + "libnowhere.a is missing"]
    assert not system.is_static()
    assert "libnowhere.a is missing" in system.run("packaging/make-packages", "out", status=1).stderr


def test_a_libpq_that_needs_unknown_functions_gives_a_dynamic_program(system):
    system.write("src/store/postgres/wire/library.cpp", "")
    (line,) = system.quickstart()
    assert line.startswith(DYNAMIC + "undefined reference to ")
    assert not system.is_static()


def test_all_missing_programs_are_named(system):
    system.remove("cmake", "make", "ninja")
    (line,) = system.quickstart(status=70)
    assert "missing programs: cmake make;" in line


def test_all_missing_libraries_are_named(system):
    system.env["PKG_CONFIG_LIBDIR"] = str(system.top)
    system.library("libmd", "1.0")
    system.library("libpq", "13.9")
    _, cause = system.quickstart(status=70)
    assert cause == ("packaging/quickstart: missing libraries: hiredis, libpq>=14, libutf8proc, libxxhash, openssl>=3; "
                     "install their development packages (see man/klock-platforms.7.md)")


def test_a_failed_build_ends_with_its_cause_and_keeps_its_log(system):
    for source, words in ("#error too new\n", "error: #error too new"), ("int f();\nint main() { f(); }\n", "reference to `f()'"):
        system.write("src/main.cpp", source)
        first, cause = system.quickstart(status=70)
        assert cause.endswith(words)
        assert words in pathlib.Path(first.split(" is in ")[1]).read_text()


def test_a_failure_of_apt_ends_with_its_cause(system):
    system.script("bin/dpkg-query", "exit 1")
    system.script("bin/sudo", 'exec "$@"')
    system.script("bin/apt-get", "seq 500; echo 'E: Could not get lock' >&2; seq 5; exit 100")
    first, cause = system.quickstart(status=70)
    assert "cannot install the packages" in first
    assert cause == "packaging/quickstart: E: Could not get lock"


def test_without_apt_the_packages_are_only_named(system):
    named = set(system.run("packaging/install-packages", "test").stderr.split())
    assert {"cmake", "redis-server"} <= named and "npm" not in named


def test_without_apt_and_rpm_the_other_packages_are_made(system):
    system.remove("rpmbuild", "ninja")
    system.quickstart()
    assert "no RPM is made" in system.run("packaging/make-packages", "out").stderr
    deb, tarball = sorted((system.top / "out").iterdir(), key=lambda path: path.suffix)
    assert deb.suffix == ".deb"
    assert said_by("tar", "-xOf", tarball, "--wildcards", "*.service").count("\nExecStart=klock run ") == 2


def test_make_packages_asks_for_rpm_but_not_for_the_packages_of_the_tests(system):
    system.remove("lowdown")
    named = set(system.run("packaging/make-packages", "out", status=1).stderr.split())
    assert {"cmake", "rpm"} <= named and "postgresql" not in named


@pytest.mark.parametrize("options, prefix", [([], "/usr/local"), (["--prefix", "/opt/klock"], "/opt/klock")])
def test_the_installed_units_need_only_what_is_installed(system, options, prefix):
    system.quickstart()
    system.env["DESTDIR"] = f"{system.top}/root"
    system.run("cmake", "--install", "build/release", *options)
    installed = system.top / f"root{prefix}"
    for directory in "/run/lock/klock.all", "/var/lib/klock.all":
        assert f"d {directory} " in (installed / "lib/tmpfiles.d/klock.conf").read_text()
    for name in "report", "hardened":
        unit = (installed / f"share/doc/klock/examples/klock-{name}.service").read_text()
        assert f"\nExecStart={prefix}/bin/klock run " in unit and "KLOCK_CONFIG" not in unit


@pytest.mark.parametrize("destdir, made", [("", "1777 0\n" * 2), ("/var/lib/stage", "")])
def test_an_install_by_root_creates_the_shared_directories_unless_it_is_staged(system, destdir, made):
    system.quickstart()
    system.env["DESTDIR"] = destdir
    script = """mount -t tmpfs none /run/lock && mount -t tmpfs none /var/lib && cmake --install build/release --prefix /var/lib/opt >&2 &&
                find /run/lock /var/lib -maxdepth 1 -name klock.all -printf '%m %U\\n'"""
    assert system.run("unshare", "--mount", "sh", "-c", script).stdout == made


def test_the_plain_build_needs_no_further_tools_and_obeys_a_packager(system):
    def flags(*options):
        system.run("cmake", "-B", "build", "-DCMAKE_IGNORE_PATH=/usr/bin;/bin;/usr/local/bin", *options)
        return set((system.top / "build/compile_commands.json").read_text().split())

    system.remove("lowdown", "ninja")
    ours = {"-Os", "-D_FORTIFY_SOURCE=2"}
    assert ours <= flags()
    assert "KLOCK_LOWDOWN-NOTFOUND" in (system.top / "build/CMakeCache.txt").read_text()
    system.run("cmake", "--build", "build")
    system.run("cmake", "--install", "build", "--prefix", "prefix")
    assert not ours & flags("-DCMAKE_BUILD_TYPE=", "-DCMAKE_CXX_FLAGS=-O2 -D_FORTIFY_SOURCE=3")
