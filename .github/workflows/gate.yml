name: Gate

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      # The tests need Debian 12. The lab's hosts are containers with their own cgroups and network namespaces.
      image: rust:1-bookworm
      options: --init --privileged --cgroupns=host --tmpfs /run --volume /var/lib/pgha-lab --volume /var/cache/pgha-lab
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup component add clippy rustfmt
      - run: .ci/run
