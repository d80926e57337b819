/** The configurations of the ORMs that `JobsModule` uses, whose entity lists `@mikro-orm/nestjs` may have extended. */
export const nestConfigurations = new WeakSet<object>();
