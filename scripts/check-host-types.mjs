// Compiles a sample application with its own TypeScript, like `tsc -p <project>`. With `skipLibCheck` off, tsc would spend most of its
// time on the declarations of other packages, so this checks only the application's files and our declarations.
//   node check-host-types.mjs <project>    in the application's folder
import { spawnSync } from 'node:child_process';
import { createRequire } from 'node:module';
import path from 'node:path';

const ofOtherPackage = /node_modules\/(?!mikro-orm-jobs\/)/;
const unreadError = 'The compiler read none of the declarations of mikro-orm-jobs.';

const ts = createRequire(path.resolve('package.json'))('typescript');
if (ts.createProgram === undefined) exitWithTsc();

const host = {
  ...ts.sys,
  getCanonicalFileName: file => file,
  getNewLine: () => '\n',
  onUnRecoverableConfigFileDiagnostic: error => exitWith([error]),
};

const { fileNames, options, errors } = ts.getParsedCommandLineOfConfigFile(process.argv[2], {}, host);
const program = ts.createProgram(fileNames, options);
const files = program.getSourceFiles().filter(({ fileName }) => !ofOtherPackage.test(fileName));
if (!files.some(({ fileName }) => fileName.includes('node_modules/mikro-orm-jobs/'))) {
  throw new Error(unreadError);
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

/** TypeScript 7 lacks this compiler API. Its `tsc` checks every file, so the errors in other packages are filtered out. */
function exitWithTsc() {
  const args = ['-p', process.argv[2], '--pretty', 'false', '--listFiles'];
  const { stdout, stderr } = spawnSync('node_modules/.bin/tsc', args, { encoding: 'utf8', maxBuffer: 1 << 28 });
  if (stderr || !stdout?.includes('node_modules/mikro-orm-jobs/')) {
    throw new Error(stderr || `${unreadError}\n${stdout}`);
  }

  const problems = stdout
    .split('\n')
    .filter(line => /\berror TS\d/.test(line) && !ofOtherPackage.test(line.split('(')[0]));
  console.log(problems.join('\n'));
  process.exit(problems.length === 0 ? 0 : 1);
}
