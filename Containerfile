# The program and its licence notices, from the archive that `make dist` made:
#
#   podman build --build-arg ARCHIVE=dist/loopx-migrate_VERSION_linux_amd64.tar.gz -t loopx-migrate .
#   podman run --rm --pid=host --userns=keep-id --user "$(id -u)" --tmpfs /tmp:mode=1777 \
#       -v /srv/loopx:/srv/loopx loopx-migrate --runtime-root /srv/loopx status
#
# Run it on the host whose agents use the folder: locks do not reach across machines.
# It has no certificate authorities: mount the CA file of a PostgreSQL server, and name it in sslrootcert.
# Without --pid=host it cannot clear the lock of a crashed LoopX process (docs/platforms.md).
FROM scratch AS archive
ARG ARCHIVE
ADD ${ARCHIVE} /

# The folder in the archive is named like its version.
FROM scratch
COPY --from=archive /loopx-migrate_*/loopx-migrate /loopx-migrate_*/THIRD_PARTY_NOTICES.txt /
WORKDIR /tmp
ENTRYPOINT ["/loopx-migrate"]
