# SPDX-License-Identifier: MIT
"""Includes in src/ point down only, each library is known in one place only, and no folder is crowded.

--self-test: a fault of each kind is found."""

import collections
import posixpath
import re
import sys
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2] / "src"
MOST_FILES = 26  # of C++, in one folder

# The modules, each a library, and the other modules that each may include.
BELOW = {
    "util": [],
    "proc": ["util"],
    "config": ["util"],
    "net": ["config", "util"],
    "lease": ["util"],
    "jobs": ["lease", "util"],
    "holder": ["lease", "proc", "util"],
    "supervise": ["proc", "util"],
    "flock": ["proc", "util"],
    "output": ["jobs", "lease", "util"],
    "journal": ["lease", "util"],
    "store/local": ["holder", "jobs", "lease", "proc", "util"],
    "store/redis": ["net", "jobs", "lease", "config", "util"],
    "store/redlock": ["store/redis", "jobs", "lease", "config", "util"],
    "store/rules": ["lease", "util"],
    "store/postgres": ["store/rules", "net", "jobs", "lease", "config", "util"],
    "store": ["store/local", "store/redis", "store/redlock", "store/postgres", "jobs", "lease", "config", "util"],
    "app": ["store", "journal", "output", "flock", "supervise", "holder", "jobs", "lease", "config", "proc", "util"],
    "commands": ["app", "journal", "output", "flock", "supervise", "holder", "jobs", "lease", "config", "proc", "util"],
    "cli": ["commands", "app", "output", "config", "util"],
    "": ["cli", "util"],
}

# The folders of a module from the bottom up; "." is the module's own. A folder may include those before it.
LAYERS = {
    "util": ["text", ".", "threads", "files"],
    "config": ["values", "url", "."],
    "output": [".", "log", "statistics", "jobs", "watch"],
    "store/local": ["directory", "history", "host", "lockfile", "cross_user", "admin", "session", "."],
    "store/redis": ["wire", "schema", "facts", "client", "query", "doctor", "session", "."],
    "store/rules": [".", "driver"],
    "store/postgres": ["wire", "sql", "doctor", "."],
    "app": ["settings", ".", "users", "stop", "wait", "items", "lookup", "holds", "marks", "nesting", "jobs", "force", "reports", "moves", "locking", "keeper", "script", "run", "each/list", "each/holds", "each", "each/whole_list", "each/processes", "gate", "flock", "dry_run"],
}

# The module and the layer of each folder.
PLACES = {posixpath.normpath(posixpath.join(module, name)): (module, layer)
          for module in BELOW for layer, name in enumerate(LAYERS.get(module, ["."]))}

# Library headers and the only modules, folders or files that may include them.
ONLY_IN = {
    r"CLI/": ["cli/app.cpp"],
    r"hiredis/|hiredis\.h|read\.h": ["store/redis"],
    r"openssl/": ["net/tls_context.cpp", "net/tls_fault.cpp", "net/tls_stream.cpp",
                  "store/postgres/wire/library.cpp", "store/postgres/wire/tls_peer.cpp"],
    r"libpq|postgresql/": ["store/postgres/wire"],
    r"toml\+\+/": ["config/config_file.cpp"],
    r"nlohmann/": ["output/json.hpp", "lease/stored_json.hpp", "lease/stored_json.cpp", "store/local/host/visit.hpp"],
    r"xxhash\.h": ["app/marks/file_state.cpp"],
    r"iostream": [],
    r"regex": [],
}


def folder_of(path):
    """ "store/redis/wire/reply.hpp" -> "store/redis/wire"; "main.cpp" -> ".". """
    return posixpath.dirname(path) or "."


def may_include(folder, target):
    (module, layer), (other_module, other_layer) = PLACES[folder], PLACES.get(target, (None, 0))
    return other_layer <= layer if other_module == module else other_module in BELOW[module]


def crowded(paths):
    counts = collections.Counter(map(folder_of, paths))
    return [f"{folder}: {count} files; give a subject a sub-folder" for folder, count in counts.items() if count > MOST_FILES]


def faults(path, text):
    """What is wrong with the includes of src/PATH."""
    folder = folder_of(path)
    if folder not in PLACES:
        return [f"{path}: unknown folder '{folder}'"]
    module = PLACES[folder][0]
    found = []
    for kind, header in re.findall(r'^\s*#\s*include\s*([<"])([^>"]+)[>"]', text, re.M):
        if kind == '"':
            # generated headers (cli/version.hpp and the like) follow the same rule
            if not may_include(folder, folder_of(header)):
                found.append(f"{path}: {header}: '{folder}' may not include '{folder_of(header)}'")
            continue
        for pattern, places in ONLY_IN.items():
            if re.match(pattern, header) and not {module, folder, path} & set(places):
                found.append(f"{path}: <{header}> belongs in {', '.join(places) or 'no file'}")
    return found


def check_tree():
    found = []
    files = sorted(path for path in SOURCE.rglob("*") if path.suffix in (".hpp", ".cpp"))
    assert files, f"no sources under {SOURCE}"
    for path in files:
        found += faults(str(path.relative_to(SOURCE)), path.read_text(encoding="utf8"))
    return found + crowded(str(path.relative_to(SOURCE)) for path in files)


def self_test():
    good = {
        "app/run/plan.cpp": '#include "store/open.hpp"\n#include "app/run/supervisor.hpp"\n#include <vector>\n',
        "store/redis/wire/reply.cpp": "#include <hiredis/read.h>\n",
        "main.cpp": '#include "cli/parser.hpp"\n',
    }
    bad = {
        "util/fd.hpp": '#include "lease/name.hpp"\n',
        "supervise/guarded_command.cpp": '  #  include "lease/name.hpp"\n',
        "commands/run.cpp": '#include "store/redis/wire/connection.hpp"\n',
        "lease/renewer.cpp": "#include <hiredis/hiredis.h>\n",
        "store/postgres/postgres_store.cpp": "#include <libpq-fe.h>\n",
        "commands/status.cpp": "#include <CLI/CLI.hpp>\n",
        "output/state_text.hpp": "#include <nlohmann/json.hpp>\n",
        "output/message.cpp": "#include <iostream>\n",
        "store/redis/wire/connection.cpp": "#include <openssl/ssl.h>\n",
        "store/redis/wire/protocol.cpp": '#include "store/redis/client/client.hpp"\n',
        "app/context.cpp": '#include "app/run/plan.hpp"\n',
        "store/local/elsewhere/x.cpp": "",
        "elsewhere/x.cpp": "",
    }
    for path, text in good.items():
        assert not faults(path, text), faults(path, text)
    for path, text in bad.items():
        assert len(faults(path, text)) == 1, path
    files = [f"lease/{number}.cpp" for number in range(MOST_FILES + 1)]
    assert crowded(files) and not crowded(files[1:])


def main():
    if "--self-test" in sys.argv:
        self_test()
        return 0
    found = check_tree()
    print("\n".join(found))
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
