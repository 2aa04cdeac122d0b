# BleepStore with all its optional packages. Build it with `docker build -t bleepstore .`
#
#   docker run -p 9000:9000 -p 9001:9001 -v bleepstore:/data -e BLEEPSTORE_AUTH_ACCESS_KEY=admin -e BLEEPSTORE_AUTH_SECRET_KEY=… bleepstore
#
# Choose another image with `--target`:
#
#   server    The default.
#   cluster   Adds rqlited, which a cluster's node and a store on several disks need.
#   slim      Omits the extras grpc, kafka, parquet, rocksdb and select. `--build-arg EXTRAS=kafka,parquet` adds some.
#
# Docker's legacy builder runs every stage above its target, so the stages are ordered from the smallest image to the
# largest. In each image the packages come before the application, so that a change of source does not touch them.

# Debian 13 has OpenSSL 3.5, whose AES-GCM is much faster than that of 3.0 on processors with AVX-512.
ARG PYTHON_IMAGE=python:3.14-slim-trixie

# The packages that every image has. The stages that derive from this one install only their additions, under /out.
FROM ${PYTHON_IMAGE} AS packages
WORKDIR /src
ENV PYTHONDONTWRITEBYTECODE=1 PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_CACHE_DIR=1 PIP_ROOT_USER_ACTION=ignore \
    PIP="python -m pip --python /opt/bleepstore/bin/python" \
    COMPILE="python -m compileall -q -j 0 --invalidation-mode unchecked-hash"
COPY requirements/slim.lock requirements/
# The lock files are complete. Without --no-deps, an old pip takes `pyjwt[crypto]` for another, unpinned package.
RUN python -m venv --without-pip /opt/bleepstore \
 && $PIP install --require-hashes --no-deps --no-compile -r requirements/slim.lock
# Remove unused files: botocore's models for all but a few AWS services, alternative async and event loop
# implementations, build-only packages, symbols, C sources and tests. Bundled libraries may not load once stripped.
# The bytecode omits column numbers, and some large modules that only a plug-in might use.
RUN apt-get update -q && apt-get install -q -y --no-install-recommends binutils \
 && rm -rf /opt/bleepstore/include \
 && cd /opt/bleepstore/lib/python3*/site-packages \
 && find botocore/data -mindepth 1 -maxdepth 1 -type d ! -name s3 ! -name dynamodb ! -name kms ! -name sns ! -name sqs ! -name sts ! -name sso ! -name sso-oidc ! -name signin -exec rm -rf {} + \
 && find apsw/sqlite_extra_binaries -type f ! -name 'cksumvfs.*' -delete \
 && rm -rf azure/storage/blob/aio azure/storage/blob/_generated/aio azure/identity/aio google/cloud/_storage_v2 boto3/examples boto3/data zope/interface/tests \
 && rm -rf azure/cosmos/aio google/cloud/storage/asyncio apsw/fts* apsw/shell.py apsw/speedtest.py apsw/trace.py \
 && rm -rf cffi pycparser \
 && rm -rf lxml/objectify* lxml/html lxml/includes lxml/isoschematron lxml/sax.*.so lxml/builder.*.so \
 && find gevent greenlet zope apsw lxml -type f \( -name '*.c' -o -name '*.cpp' -o -name '*.h' -o -name '*.pyx' -o -name '*.px[di]' \) -delete \
 && rm -rf gevent/tests gevent/testing gevent/libuv gevent/resolver/ares.py gevent/resolver/cares* greenlet/tests apsw/tests \
 && find botocore/data -name 'examples-*' -delete \
 && find pyasn1_modules -name 'rfc*' ! -name 'rfc2251.py' ! -name 'rfc2459.py' ! -name 'rfc5208.py' -delete \
 && gzip -n botocore/data/endpoints.json \
 && find . \( -name '*.pyi' -o -name '*.proto' \) -delete \
 && find . -name '*.so*' ! -path './pyeclib*' -exec strip --strip-unneeded {} + \
 && unused='semconv/_incubating|redis/commands/(search|timeseries|bf)|multidb|gunicorn/(asgi|dirty|http2)|werkzeug/debug' \
 && unused="$unused|/aio/|_async_resumable|api_core/(resumable_transfer|operations_v1|gapic_v1)|google/api/|^./proto/" \
 && PYTHONNODEBUGRANGES=1 $COMPILE -x "$unused|pyasn1|zope/interface/common" .
# The build backend goes into the base image's Python. Keeping the bytecode of this run speeds up the later ones.
RUN env -u PYTHONDONTWRITEBYTECODE python -m pip install hatchling

FROM packages AS application
COPY . .
RUN python -m hatchling build --target wheel \
 && $PIP install --no-compile --no-index --no-warn-script-location --root /out dist/*.whl \
 && PYTHONNODEBUGRANGES=1 $COMPILE /out
# Check that the application needs none of the removed files.
RUN cd /out/opt/bleepstore/lib/python3*/site-packages \
 && /opt/bleepstore/bin/python -c "import apsw, argon2, cryptography.hazmat.primitives.ciphers.aead, joserfc.jwt, lxml.etree, bleepstore.server.worker, bleepstore.storage.aws.backend, bleepstore.storage.gcp.backend, bleepstore.storage.azure.backend, boto3, requests, bleepstore.metadata.engines.postgres, bleepstore.metadata.engines.cosmos; boto3.client('kms', region_name='eu-west-1')" \
 && /opt/bleepstore/bin/python -c "import botocore.session; from bleepstore.events.targets import aws, nats, rabbitmq, redis; [botocore.session.Session().get_service_model(name) for name in ('sqs', 'sns')]" \
 && /opt/bleepstore/bin/python -c "from bleepstore.storage.erasure import code, codec; codec.encode(code.Code(2, 2), b'data')"

# Adds the extras named in EXTRAS, at their locked versions. pip cannot check hashes for a part of a lock file.
FROM application AS extras
ARG EXTRAS=""
RUN if [ -n "$EXTRAS" ]; then \
      grep -o '^[a-z][^\\]*' requirements/image.lock > versions.txt \
   && $PIP install --no-compile --root /out --constraint versions.txt "$(echo dist/*.whl)[$EXTRAS]" \
   && $COMPILE /out; fi

FROM ${PYTHON_IMAGE} AS base
COPY --from=packages /opt/bleepstore /opt/bleepstore
# The licences are those that BleepStore, its bundled assets, the Python packages and rqlited declare.
LABEL org.opencontainers.image.title="BleepStore" \
      org.opencontainers.image.description="An S3-compatible object store that starts with one command and loses nothing" \
      org.opencontainers.image.licenses="MIT AND 0BSD AND Apache-2.0 AND BSD-2-Clause AND BSD-3-Clause AND ISC AND LGPL-3.0-only AND MIT-0 AND MPL-2.0 AND OFL-1.1 AND PSF-2.0 AND ZPL-2.1"
# Stand-ins for the programs that scripts and health checks written for MinIO's images call. They are last on PATH.
COPY app/bleepstore/container /opt/bleepstore/container
# /data is writable by any uid, because a new volume inherits these permissions.
RUN mkdir -m 0777 /data && ln -s /opt/bleepstore/container/minio /opt/bleepstore/container/mc /usr/bin/ \
 && ln -s minio /usr/bin/docker-entrypoint.sh && mkdir -p /opt/bin && ln -s /usr/bin/minio /opt/bin/
# With --cap-drop ALL, root can become user 10001 only through a set-user-ID program. No other user can reach it.
RUN mkdir -m 0700 /opt/bleepstore/root-only && install -o 10001 -m 4555 /usr/bin/setpriv /opt/bleepstore/root-only/
ENV PATH=/opt/bleepstore/bin:$PATH:/opt/bleepstore/container \
    PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1 \
    BLEEPSTORE_SERVER_HOST=0.0.0.0 BLEEPSTORE_SERVER_ADMIN_BIND=auto BLEEPSTORE_SERVER_CONSOLE_BIND=auto \
    BLEEPSTORE_DATA_DIR=/data
# A node remembers its cluster outside the volume, so that it forms no second one without it (cluster/node/volumes.py).
ENV XDG_STATE_HOME=/var/tmp
# There is no USER instruction. Every command starts as root, prepares the volume if root owns it, and then switches to
# this user (cli/privileges.py).
ENV BLEEPSTORE_RUN_AS=10001:0
WORKDIR /data
VOLUME ["/data"]
EXPOSE 9000 9001
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s --retries=3 CMD ["bleepstore", "healthcheck", "--or-set-up"]
ENTRYPOINT ["bleepstore"]
CMD ["serve"]

FROM base AS slim
COPY --from=extras /out /
ARG VERSION=dev
ARG REVISION=unknown
LABEL org.opencontainers.image.version="${VERSION}" org.opencontainers.image.revision="${REVISION}"

FROM packages AS large-packages
COPY requirements/image.lock requirements/
RUN $PIP install --require-hashes --no-deps --no-compile --root /out -r requirements/image.lock \
 && $COMPILE /out

FROM base AS server
COPY --from=large-packages /out /
COPY --from=application /out /
ARG VERSION=dev
ARG REVISION=unknown
LABEL org.opencontainers.image.version="${VERSION}" org.opencontainers.image.revision="${REVISION}"

# rqlited links to the C library, so it is built on the base image in which it will run.
FROM ${PYTHON_IMAGE} AS rqlite
ARG GO_VERSION=1.27.5
WORKDIR /src
RUN apt-get update -q && apt-get install -q -y --no-install-recommends ca-certificates gcc libc6-dev golang-go patch
# Debian's Go is too old for rqlite. It fetches a newer release as a module, and verifies its checksum.
RUN release="golang.org/toolchain@v0.0.1-go${GO_VERSION}.linux-$(go env GOARCH)" \
 && go mod download "$release" && mv "$(go env GOMODCACHE)/$release" /opt/go \
 && chmod -R +x /opt/go/bin /opt/go/pkg/tool
ENV PATH=/opt/go/bin:$PATH GOTOOLCHAIN=local CC=gcc
COPY rqlite ./
RUN sh build.sh /out/bin && sh notices.sh /out/share/doc/rqlited

FROM server AS cluster
COPY --from=rqlite /out /usr/local
EXPOSE 9300 9301 9302
# A node is not ready while it waits for the other nodes or for an operator, and a restart would not help. Some
# orchestrators restart unhealthy containers, or keep them out of DNS, so this check only asks whether the node runs.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s --retries=3 \
    CMD ["bleepstore", "healthcheck", "--or-set-up", "--live"]

# The last stage is the default target.
FROM server
