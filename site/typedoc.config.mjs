// The API reference as Markdown, so that it shares the site's theme and search.
import config from '../typedoc.config.mjs';

export default {
  ...config,
  entryPoints: config.entryPoints.map(entry => `../${entry}`),
  plugin: [...config.plugin, './node_modules/typedoc-plugin-markdown/dist/index.js'],
  name: 'API reference',
  out: 'pages/api',
  entryFileName: 'index',
  excludeInternal: true,
  groupOrder: ['Functions', 'Variables', 'Classes', 'Constructors', 'Properties', 'Accessors', '*'],
  hidePageHeader: true,
  sanitizeComments: true,
  indexFormat: 'table',
  parametersFormat: 'table',
  interfacePropertiesFormat: 'table',
  classPropertiesFormat: 'table',
  typeAliasPropertiesFormat: 'table',
  typeDeclarationFormat: 'table',
  propertyMembersFormat: 'table',
  tableColumnSettings: { hideInherited: true, hideModifiers: true, hideOverrides: true, hideSources: true },
  pageTitleTemplates: { member: '{name}' },
};
