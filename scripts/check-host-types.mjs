// Compiles a sample application with its own TypeScript, like `tsc -p <project>`. With `skipLibCheck` off, tsc would spend most of its
// time on the declarations of other packages, so this checks only the application's files and our declarations.
//   node check-host-types.mjs <project>    in the application's folder
import { createRequire } from 'node:module';
import path from 'node:path';

const ts = createRequire(path.resolve('package.json'))('typescript');
const host = {
  ...ts.sys,
  getCanonicalFileName: file => file,
  getNewLine: () => '\n',
  onUnRecoverableConfigFileDiagnostic: error => exitWith([error]),
};

const { fileNames, options, errors } = ts.getParsedCommandLineOfConfigFile(process.argv[2], {}, host);
const program = ts.createProgram(fileNames, options);
const files = program.getSourceFiles().filter(({ fileName }) => !/node_modules\/(?!mikro-orm-jobs\/)/.test(fileName));
if (!files.some(({ fileName }) => fileName.includes('node_modules/mikro-orm-jobs/'))) {
  throw new Error('The compiler read none of the declarations of mikro-orm-jobs.');
}

exitWith([
  ...errors,
  ...program.getOptionsDiagnostics(),
  ...program.getGlobalDiagnostics(),
  ...files.flatMap(file => [
    ...program.getSyntacticDiagnostics(file),
    ...program.getSemanticDiagnostics(file),
    ...(options.declaration ? program.getDeclarationDiagnostics(file) : []),
  ]),
  ...program.emit().diagnostics,
]);

function exitWith(diagnostics) {
  process.stdout.write(ts.formatDiagnostics(diagnostics, host));
  process.exit(diagnostics.length === 0 ? 0 : 1);
}
