# The lock files pin MikroORM, but users install its newest release, which can break the patches in src/adapter/patches.
name: Newest MikroORM

on:
  schedule:
    - cron: '17 4 * * 1'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: node:26-bookworm
      options: --init --shm-size 1g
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
      - run: node scripts/upgrade-mikro-orm.mjs
      - run: .ci/run
      # The check leaves these out to save time.
      - run: npm test -- --suite extended
      - run: npm test -- --suite both-databases
      - run: npm test -- --suite repeats
      - run: npm test -- --suite v6-all
      - run: npm test -- --suite mysql-v6
      - run: npm run check -- hosts
      - run: npm test -- --suite servers rabbitmq-cluster kafka-cluster typescript-7
