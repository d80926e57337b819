const maxAttempts = 3;

/**
 * Calls `download` up to three times, until it doesn't throw. npm retries a failed request, but not a response that breaks off, so
 * one dropped connection would fail the whole check. The error of `execFileSync` for a missing or killed program ends the attempts.
 */
export function retryDownload(subject: string, download: () => void): void {
  for (let attempt = 1; ; attempt++) {
    try {
      download();
      return;
    } catch (error) {
      const { code, signal } = error as { code?: string; signal?: string | null };
      if (attempt === maxAttempts || code === 'ENOENT' || signal) throw error;
      process.stderr.write(
        `${String(error)}\nInstalling ${subject} again, attempt ${attempt + 1} of ${maxAttempts}.\n`,
      );
    }
  }
}
