name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    name: PostgreSQL ${{ matrix.postgresql }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        postgresql: [14, 15, 17, 18]
    # As root on Debian, .ci/run installs MariaDB, NATS, Redis, Java and the browser. `--init` reaps the children of killed processes.
    container:
      image: node:26-bookworm
      options: --init --shm-size 1g
    env:
      CI_POSTGRESQL: ${{ matrix.postgresql }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          fetch-depth: 0 # some tests run the code of earlier releases
      - name: Trust the checkout, which belongs to the runner's user
        run: git config --system --add safe.directory '*'
      # As in development, the tests take MySQL and RabbitMQ from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install PostgreSQL
        env:
          DEBIAN_FRONTEND: noninteractive
        run: |
          apt-get update --quiet
          apt-get install --quiet --yes --no-install-recommends postgresql-common
          /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y
          apt-get install --quiet --yes --no-install-recommends "postgresql-$CI_POSTGRESQL"
      - run: .ci/run

  coverage:
    name: Coverage of the quick suite
    runs-on: ubuntu-24.04 # it has PostgreSQL's programs
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          fetch-depth: 0 # some tests run the code of earlier releases
      - uses: actions/setup-node@v4
        with:
          node-version-file: .nvmrc
      - run: npm ci
      - name: Run the tests, and add their coverage to the summary
        shell: bash # sets pipefail
        run: |
          npm test -- --coverage | tee coverage.log
          sed -nE 's/^(Branches|Functions|Lines) +:/- \1:/p' coverage.log >> "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v4
        with:
          name: coverage
          path: coverage/
