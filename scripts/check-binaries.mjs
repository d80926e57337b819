// Fails if an installed package lacks its binary for this platform. Such binaries are optional dependencies, so `npm ci` succeeds even
// if their download fails.
//   node check-binaries.mjs    in the folder of a lock file
import fs from 'node:fs';

const { packages } = JSON.parse(fs.readFileSync('package-lock.json', 'utf8'));
const binaryFolders = Object.keys(packages).filter(
  folder => packages[folder].os?.includes(process.platform) && packages[folder].cpu?.includes(process.arch),
);

for (const [folder, { optionalDependencies = {} }] of Object.entries(packages)) {
  // Linux has a variant for each C library, and npm installs the one that fits.
  const variants = binaryFolders.filter(each =>
    Object.hasOwn(optionalDependencies, each.split('node_modules/').at(-1)),
  );

  if (fs.existsSync(folder) && variants.length > 0 && !variants.some(variant => fs.existsSync(variant))) {
    console.error(`${folder} lacks its binary: ${variants.join(' or ')}`);
    process.exitCode = 1;
  }
}
