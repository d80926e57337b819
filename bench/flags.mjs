// Read numbers from the `values` of `parseArgs()`. A flag that isn't given is undefined.

export function positiveInteger(values, name) {
  return positive(values, name, 'integer', Number.isInteger);
}

export function positiveNumber(values, name) {
  return positive(values, name, 'number', Number.isFinite);
}

function positive(values, name, kind, isOfKind) {
  if (values[name] === undefined) return undefined;
  const value = Number(values[name]);
  if (!isOfKind(value) || value <= 0) throw new Error(`--${name} must be a positive ${kind}, got "${values[name]}".`);

  return value;
}
