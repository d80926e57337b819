# The newest PGlite driver, 7.2.1, pins a Kysely that the library refuses.
overrides:
  '@mikro-orm/pglite>@mikro-orm/sql': 7.2.16
  '@mikro-orm/pglite>kysely': 0.29.10
