import { spawn } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { chromium } from 'playwright-core';

const root = path.resolve(import.meta.dirname, '../..');

const onPath = name => (process.env.PATH ?? '').split(path.delimiter).map(folder => path.join(folder, name));

/** Undefined if none is installed. The headless shell has the same engine, and needs half the CPU time. */
export const executablePath = [
  process.env.CHROMIUM_PATH,
  ...onPath('chromium-headless-shell'),
  ...onPath('chromium'),
].find(file => file && fs.existsSync(file));

export function openBrowser() {
  // Without a GPU, Chromium would emulate one, which costs more than drawing in software.
  const args = ['--disable-gpu', '--disable-software-rasterizer'];

  // Its sandbox refuses to run as root.
  return chromium.launch({ executablePath, args: process.getuid?.() === 0 ? [...args, '--no-sandbox'] : args });
}

const children = [];

/** Starts `site.ts` and returns its address. It runs until `closeSites()`. */
export async function openSite(...args) {
  const child = spawn(process.execPath, ['--disable-warning=ExperimentalWarning', 'test/browser/site.ts', ...args], {
    cwd: root,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  children.push(child);

  return new Promise((resolve, reject) => {
    child.stdout.once('data', text => resolve(String(text).trim()));
    child.once('exit', code => reject(new Error(`the site ended with ${code}`)));
  });
}

export function closeSites() {
  for (const child of children) child.kill();
}
