import { stripTypeScriptTypes } from 'node:module';

// The transformer of Jest's sandbox. It produces the code that Node runs outside the sandbox, so the coverage of both can be merged.
export default { process: source => ({ code: stripTypeScriptTypes(source) }) };
