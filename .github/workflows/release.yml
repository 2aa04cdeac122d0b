# Publishes a release under this repository's name when a tag such as v1.2.3 is pushed. See CONTRIBUTING.md.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash # naming it turns on pipefail

jobs:
  tag:
    runs-on: ubuntu-24.04
    outputs:
      version: ${{ steps.names.outputs.version }}
      image: ${{ steps.names.outputs.image }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Compare the tag with the version
        id: names
        run: |
          version=$(python3 -c 'import release; print(release.VERSION)')
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "The tag is $GITHUB_REF_NAME, but app/bleepstore/version.py has $version." >&2
            exit 1
          fi
          # An image's name must be in lower case.
          printf 'version=%s\nimage=ghcr.io/%s\n' "$version" "${GITHUB_REPOSITORY,,}" >>"$GITHUB_OUTPUT"

  ci:
    needs: tag
    uses: ./.github/workflows/ci.yml

  build:
    needs: tag
    strategy:
      matrix:
        include:
          - {runner: ubuntu-24.04, parts: wheel source chart sboms manual}
          - {runner: ubuntu-24.04, parts: image-slim image image-cluster}
          - {runner: ubuntu-24.04-arm, parts: image-slim image image-cluster}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false
      - run: make dist
        env:
          PARTS: ${{ matrix.parts }}
          IMAGE: ${{ needs.tag.outputs.image }}
      - uses: actions/upload-artifact@v7
        with:
          name: dist-${{ strategy.job-index }}
          path: dist/bleepstore-*
          compression-level: 0
          retention-days: 7

  platform-wheel:
    needs: tag
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    # A program that is built on Debian 12 runs with glibc 2.34. On the runner's own system, it may need a newer one.
    container: python:3.14-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false
      - run: |
          git config --global --add safe.directory "$PWD"
          make dist PARTS=platform-wheel
      - uses: actions/upload-artifact@v7
        with:
          name: dist-wheel-${{ matrix.runner }}
          path: dist/bleepstore-*
          compression-level: 0
          retention-days: 7

  # Only this job can write, and it runs none of the project's code or dependencies.
  publish:
    needs: [tag, ci, build, platform-wheel]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write # the release
      packages: write # the images and the chart
    env:
      VERSION: ${{ needs.tag.outputs.version }}
      IMAGE: ${{ needs.tag.outputs.image }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v8
        with:
          pattern: dist-*
          merge-multiple: true
      - name: Log in to the registry
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
      - name: Push the images and the chart
        run: |
          for kind in "" -slim -cluster; do
            tag=$VERSION$kind
            for processor in amd64 arm64; do
              docker load --input "bleepstore-$VERSION-image$kind-$processor.tar.gz"
              docker tag "bleepstore:$tag" "$IMAGE:$tag-$processor"
              docker push "$IMAGE:$tag-$processor"
            done
            docker buildx imagetools create --tag "$IMAGE:$tag" "$IMAGE:$tag-amd64" "$IMAGE:$tag-arm64"
          done
          helm push "bleepstore-$VERSION.tgz" "oci://$IMAGE/charts"
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          sha256sum bleepstore-* >SHA256SUMS
          {
            echo "Images: \`$IMAGE:$VERSION\`, also with \`-slim\` and \`-cluster\`."
            echo "Chart: \`oci://$IMAGE/charts/bleepstore\`."
            tar -xzOf "bleepstore-$VERSION.tar.gz" "bleepstore-$VERSION/CHANGELOG.md" |
              awk '/^## / { sections++; next } sections == 1'
          } >notes.md
          gh release create "v$VERSION" --verify-tag --title "$VERSION" --notes-file notes.md bleepstore-* SHA256SUMS
