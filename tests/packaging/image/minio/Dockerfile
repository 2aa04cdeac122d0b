# MinIO's server and client, under the paths that its own images had.
FROM python:3.14-slim-trixie
RUN apt-get update -q && apt-get install -q -y --no-install-recommends curl
COPY minio mc /usr/bin/
RUN mkdir /opt/bin && ln -s /usr/bin/minio /opt/bin/ \
 && printf '#!/bin/sh\n[ "$1" = minio ] && shift\nexec minio "$@"\n' > /usr/bin/docker-entrypoint.sh \
 && chmod 0755 /usr/bin/docker-entrypoint.sh /usr/bin/minio /usr/bin/mc
ENV MINIO_UPDATE=off MC_CONFIG_DIR=/tmp/.mc
ENTRYPOINT ["/usr/bin/docker-entrypoint.sh"]
