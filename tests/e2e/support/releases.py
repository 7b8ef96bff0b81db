# SPDX-License-Identifier: MIT
"""Earlier versions of klock, built from the repository's history and kept below build/released.

usage: python3 -m support.releases last|older   builds them in advance"""
import pathlib
import subprocess
import sys

TOP = pathlib.Path(__file__).parents[3]
FIRST_BUILD, V0_1, V0_2, V0_3, V0_4, V0_5 = RELEASES = "2e3c62f", "b41306d", "dd7707cd", "422a4b41", "720f01af", "12a4d403"
*OLDER, LAST = RELEASES

# Only the compiler's time counts: it does not optimise, warn, or collect its garbage.
OPTIONS = ["-GNinja", "-DBUILD_TESTING=OFF", "-DCMAKE_BUILD_TYPE=None", "-DCMAKE_UNITY_BUILD=ON", "-DCMAKE_UNITY_BUILD_BATCH_SIZE=0",
           "-DCMAKE_CXX_FLAGS=-O0 -w -D_FILE_OFFSET_BITS=64 --param=ggc-min-heapsize=1000000"]
PRECOMPILED_HEADERS = """
target_precompile_headers(klock_util PRIVATE <chrono> <mutex> <thread> <variant> <nlohmann/json.hpp> <tl/expected.hpp>)
get_directory_property(rooms BUILDSYSTEM_TARGETS)
list(REMOVE_ITEM rooms klock_util)
foreach(room IN LISTS rooms)
  target_precompile_headers(${room} REUSE_FROM klock_util)
endforeach()
"""
# These files have private names that clash in a unity build.
COMPILED_ALONE = """
set_source_files_properties(commands/keeper.cpp commands/locks.cpp commands/run.cpp commands/wait.cpp lease/renewer.cpp
  lease/stored_json.cpp output/escape.cpp store/local/local_session.cpp store/local/markers.cpp
  store/local/statistics_file.cpp store/redis/outcome.cpp store/redis/record.cpp store/redis/redis_store.cpp
  store/redis/server_facts.cpp store/redis/session.cpp store/redis/tls_fault.cpp store/redlock/redlock_store.cpp
  PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
"""
MORE_RULES = {FIRST_BUILD: PRECOMPILED_HEADERS + COMPILED_ALONE, V0_1: PRECOMPILED_HEADERS}


def released_klock(commit):
    """The path of that commit's program. The versions before 0.2.0 need the package libexpected-dev."""
    tree = TOP / "build/released" / commit
    program = tree / "build/klock"
    if not program.exists():
        tree.mkdir(parents=True, exist_ok=True)
        sources = subprocess.run(["git", "archive", commit], cwd=TOP, check=True, stdout=subprocess.PIPE).stdout
        subprocess.run(["tar", "-x"], input=sources, cwd=tree, check=True)
        with open(tree / "src/CMakeLists.txt", "a", encoding="utf8") as rules:
            rules.write(MORE_RULES.get(commit, ""))
        subprocess.run(["cmake", "-B", "build", *OPTIONS], cwd=tree, check=True)
        subprocess.run(["cmake", "--build", "build", "--target", "klock"], cwd=tree, check=True)
    return str(program)


if __name__ == "__main__":
    for release in {"last": [LAST], "older": OLDER}[sys.argv[1]]:
        released_klock(release)
