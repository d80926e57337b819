import { Converter } from 'typedoc';

// `npm run docs -- api` writes the API reference to api-docs/, with one module for each subpath of the package.
export default {
  entryPoints: [
    'src/index.ts',
    'src/{conformance,dashboard,memory,nestjs,opentelemetry,store,testing}/index.ts',
    'src/nestjs/dashboard/index.ts',
    'src/transports/*/index.ts',
    'migrations/index.ts',
  ],
  out: 'api-docs',
  readme: 'none',
  includeVersion: true,
  disableSources: true,
  excludeExternals: true,
  excludeInternal: true,
  skipErrorChecking: true, // `npm run typecheck` does that
  validation: { notExported: false },
  plugin: [nameModulesBySubpath],
};

/** TypeDoc names modules after their source folders; users know them by their import path. */
function nameModulesBySubpath({ converter }) {
  converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => {
    for (const module of project.children) {
      const subpath = module.name.replace(/^src(\/transports)?\/?/, '');
      module.name = subpath === '' ? 'mikro-orm-jobs' : `mikro-orm-jobs/${subpath}`;
    }
  });
}
