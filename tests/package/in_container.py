# SPDX-License-Identifier: MIT
"""usage: in_container.py IMAGE PACKAGES

For the release workflow, which has Docker: installs the package in the distribution's own image, and takes a lock by a host
name over TLS. The authority is added to the system's, in the way of that distribution."""

import os
import subprocess
import sys

from tls_server import HOST, RAN, TRIAL, tls_server

DEBIANS_WAY = "cp /ca.crt /usr/local/share/ca-certificates && update-ca-certificates"
INSTALL = {
    "debian": f"apt-get -q update && apt-get -q -y install ca-certificates /packages/*.deb && {DEBIANS_WAY}",
    "fedora": "dnf -y install /packages/*.rpm && cp /ca.crt /etc/pki/ca-trust/source/anchors && update-ca-trust",
    "alpine": f"tar -xzf /packages/*.tar.gz -C /usr/local --strip-components 1 && apk add ca-certificates && {DEBIANS_WAY}",
}


def main():
    image, packages = sys.argv[1:]
    script = f"({INSTALL[image.split(':')[0]]}) >&2 && {TRIAL}"
    with tls_server() as (url, authority):
        options = ["--rm", "--init", "--network=host", f"--add-host={HOST}:127.0.0.1", f"--env=KLOCK_URL={url}",
                   f"--volume={os.path.abspath(packages)}:/packages:ro", f"--volume={authority}:/ca.crt:ro"]
        said = subprocess.run(["docker", "run", *options, image, "sh", "-c", script], check=True, stdout=subprocess.PIPE,
                              text=True, timeout=900).stdout
    assert said == RAN, said


if __name__ == "__main__":
    main()
