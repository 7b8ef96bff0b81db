# SPDX-License-Identifier: MIT
"""A user of Redis who may not run scripts."""

# For the command line of the server, so that the user is still there after a restart.
WITHOUT_SCRIPTS = ("--user", "plain", "on", ">pw", "~*", "&*", "+@all", "-@scripting")


def without_scripts(server):
    return f"redis://plain:pw@127.0.0.1:{server.port}"
