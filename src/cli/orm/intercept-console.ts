/* eslint-disable no-console -- intercepts the console output of other code */

/** Runs `work`, and returns its `console.warn` output instead of printing it. */
export async function captureWarnings(work: () => Promise<unknown>): Promise<string> {
  const { warn } = console;
  const warnings: string[] = [];
  console.warn = (...texts: readonly unknown[]) => void warnings.push(texts.join(' '));

  try {
    await work();
    return warnings.join('\n');
  } finally {
    console.warn = warn;
  }
}

/** Runs application code with `console.log` and `console.info` redirected to stderr. Stdout is for command output. */
export async function withoutStdout<T>(work: () => Promise<T>): Promise<T> {
  const { log, info } = console;
  console.log = console.info = console.error;

  try {
    return await work();
  } finally {
    Object.assign(console, { log, info });
  }
}
