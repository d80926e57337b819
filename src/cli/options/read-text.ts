import { usageError } from '../cli-error.ts';

/** Far above the size of any value that can be stored, so that only a wrong file or an endless pipe reaches it. */
const maxBytes = 8 * 2 ** 20;

/**
 * Reads a file or pipe as UTF-8, or as the UTF-16 that Notepad and Windows PowerShell write.
 *
 * @param source names the input in errors
 * @throws CliError for other encodings, because guessing a code page could change the text
 */
export async function readText(open: () => AsyncIterable<Uint8Array>, source: string): Promise<string> {
  const bytes = await readBytes(open, source);

  try {
    const text = new TextDecoder(encodingOf(bytes), { fatal: true }).decode(bytes);
    if (!text.includes('\0')) {
      // DOS tools end a file with Ctrl+Z.
      return text.endsWith('\x1a') ? text.slice(0, -1) : text;
    }
  } catch {
    // Invalid bytes get the same error as NUL, which indicates UTF-32 or a binary file.
  }
  throw usageError(`Can't read ${source}: it isn't UTF-8 or UTF-16 text. Save it as UTF-8.`);
}

async function readBytes(open: () => AsyncIterable<Uint8Array>, source: string): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let size = 0;

  try {
    for await (const chunk of open()) {
      size += chunk.length;
      if (size > maxBytes) {
        throw new RangeError('it is larger than 8 MiB');
      }
      chunks.push(chunk);
    }
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    throw usageError(`Can't read ${source}: ${code === 'ENOENT' ? 'file not found' : message}.`);
  }

  return Buffer.concat(chunks);
}

/** JSON and source code begin with an ASCII character, so UTF-16 shows even without a byte order mark. */
export function encodingOf([first, second]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' {
  if ((first === 0xff && second === 0xfe) || second === 0) {
    return 'utf-16le';
  }

  return (first === 0xfe && second === 0xff) || first === 0 ? 'utf-16be' : 'utf-8';
}
