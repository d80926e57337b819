/**
 * For Jest's workers and the tests' child processes. Most of their code runs too briefly to repay its optimization, and the suites leave
 * no core free for V8's compiler and garbage collector. Together these save about a tenth of the CPU time.
 */
export const v8Flags = ['--invocation-count-for-turbofan=30000', '--min-semi-space-size=16'];
