import type { EntityManager } from '@mikro-orm/core';
import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { missingPatches, patchRemedy } from '../../adapter/patches/missing-patches.ts';
import { missingFlushMethods } from '../../adapter/patches/observe-flushes.ts';
import { resolvePackage } from '../orm/configuration.ts';
import type { Check, Finding } from './check.ts';

/** Two copies of a package don't recognize each other's entities and error classes. */
export const duplicatePackages: Check = {
  name: 'one copy of each package',
  run: async () => [...duplicateOf('@mikro-orm/core'), ...duplicateOf('mikro-orm-jobs')],
};

export const ormPatches: Check = {
  name: 'ORM patches',
  run: async ({ orm }) => [
    ...(await missingPatches(orm.em)).map(({ problem, remedy }): Finding => ({
      level: 'broken',
      problem,
      remedy: [remedy],
    })),
    ...flushAdvice(orm.em),
  ],
};

function duplicateOf(name: string): readonly Finding[] {
  const [applicationCopy, cliCopy] = [process.cwd(), path.dirname(fileURLToPath(import.meta.url))].map(folder => {
    const entry = resolvePackage(folder, name);
    return entry === null ? null : packageFolderOf(fs.realpathSync(entry));
  });
  if (!applicationCopy || !cliCopy || applicationCopy === cliCopy) {
    return [];
  }

  return [
    {
      level: 'broken',
      problem: `There are two copies of ${name}: ${applicationCopy} and ${cliCopy}.`,
      remedy: [`npm ls ${name}`],
    },
  ];
}

/** The nearest folder with a `package.json` that has a name. */
function packageFolderOf(file: string): string {
  const folder = path.dirname(file);
  const manifest = path.join(folder, 'package.json');
  const isPackage = fs.existsSync(manifest) && 'name' in (JSON.parse(fs.readFileSync(manifest, 'utf8')) as object);

  return isPackage || folder === path.dirname(folder) ? folder : packageFolderOf(folder);
}

/** Only advice, because an application that makes neither call works, and its `doctor` must still exit with 0. */
function flushAdvice(em: EntityManager): readonly Finding[] {
  const missing = missingFlushMethods(em).map(name => `\`UnitOfWork.${name}()\``);
  if (missing.length === 0) {
    return [];
  }

  const problem = `This MikroORM lacks ${missing.join(', ')}, so \`stageAndFlush()\` and \`addAndFlush()\` throw.`;
  return [{ level: 'advice', problem, remedy: [patchRemedy] }];
}
