# Container images of a version, for amd64 and arm64. The repository's variable REGISTRY says where to (host and path), its
# secrets REGISTRY_USER and REGISTRY_PASSWORD who may;
# without it they are made and tried only.
name: Images

on:
  push:
    tags: ['v*']
  workflow_dispatch:

permissions:
  contents: read

env:
  REGISTRY: ${{ vars.REGISTRY }}

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  images:
    needs: test
    strategy:
      matrix:
        include:
          - { machine: amd64, runner: ubuntu-24.04 }
          - { machine: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    env:
      BASE: debian:bookworm-slim
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      # A digest says which base it was; the tag moves on.
      - name: Find the base image
        run: |
          docker pull --quiet "$BASE"
          echo "BASE_IMAGE=$(docker inspect --format '{{index .RepoDigests 0}}' "$BASE")" >>"$GITHUB_ENV"
      - run: make image PGO=1
        env:
          IMAGE_ARGS: >-
            --build-arg BASE_IMAGE=${{ env.BASE_IMAGE }}
            --label org.opencontainers.image.base.name=${{ env.BASE_IMAGE }}
            --label org.opencontainers.image.version=${{ github.ref_name }}
            --label org.opencontainers.image.revision=${{ github.sha }}
            --label org.opencontainers.image.source=${{ github.server_url }}/${{ github.repository }}
      - name: Check the size of the slim image
        run: test "$(docker image inspect --format '{{.Size}}' hyperbytedb-slim)" -lt 150000000
      - name: Push
        if: env.REGISTRY != '' && github.ref_type == 'tag'
        env:
          REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: |
          docker login "${REGISTRY%%/*}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
          for image in hyperbytedb hyperbytedb-drop-in hyperbytedb-slim hyperbytedb-replicator; do
              docker tag "$image" "$REGISTRY/$image:${GITHUB_REF_NAME#v}-${{ matrix.machine }}"
              docker push --quiet "$REGISTRY/$image:${GITHUB_REF_NAME#v}-${{ matrix.machine }}"
          done

  # One name for the images of both machines.
  join:
    if: vars.REGISTRY != '' && github.ref_type == 'tag'
    needs: images
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          # With all tags.
          fetch-depth: 0
      - name: Join
        env:
          REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: |
          docker login "${REGISTRY%%/*}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
          version=${GITHUB_REF_NAME#v}
          latest=$(scripts/latest-release)
          for image in hyperbytedb hyperbytedb-drop-in hyperbytedb-slim hyperbytedb-replicator; do
              tags=(--tag "$REGISTRY/$image:$version")
              [ "$GITHUB_REF_NAME" != "$latest" ] || tags+=(--tag "$REGISTRY/$image:latest")
              docker buildx imagetools create "${tags[@]}" \
                  "$REGISTRY/$image:$version-amd64" "$REGISTRY/$image:$version-arm64"
          done
