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
    timeout-minutes: 90
    container:
      image: node:22-bookworm
      options: --init --shm-size 1g
    services:
      mysql:
        image: mysql:8.4
        env:
          MYSQL_ALLOW_EMPTY_PASSWORD: 'yes'
        options: --tmpfs /var/lib/mysql --health-cmd "mysqladmin ping --host 127.0.0.1" --health-interval 5s --health-retries 30
    env:
      TEST_MYSQL_URL: mysql://root@mysql:3306
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Trust the checkout, which belongs to the runner's user
        run: git config --system --add safe.directory '*'
      - run: node scripts/upgrade-mikro-orm.mjs
      - run: .ci/run
