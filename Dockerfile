# SPDX-License-Identifier: MIT
# Builds the static klock on Debian, for any Linux.
#
#   DOCKER_BUILDKIT=1 docker build --target binary --output . .    writes the file ./klock
#   docker build --tag klock .                                     makes an image whose entry point is klock
#
# Only BuildKit knows --output. The older builder ignores that option, and writes no file.
ARG BASE=debian:12-slim

FROM $BASE AS build
WORKDIR /klock
# The packages have a layer of their own, which a change of the source leaves in the cache.
COPY packaging/install-packages packaging/fetch-libpq packaging/debian-packages packaging/
RUN packaging/install-packages build
COPY . .
RUN cmake --preset release \
    && cmake --build build/release --parallel "$(nproc)" --target klock \
    && strip build/release/klock \
    && ctest --test-dir build/release --output-on-failure

FROM scratch AS binary
COPY --from=build /klock/build/release/klock /klock

# klock runs commands, so its image has a shell. The certificates are for a store with TLS.
FROM $BASE AS image
RUN apt-get -q update \
    && DEBIAN_FRONTEND=noninteractive apt-get -q -y install --no-install-recommends ca-certificates \
    && rm -rf /var/lib/apt/lists/*
COPY --from=build /klock/packaging/copyright /usr/local/share/doc/klock/
COPY --from=build /klock/build/release/klock /usr/local/bin/
ENTRYPOINT ["klock"]
CMD ["--help"]
