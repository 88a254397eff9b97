/** The description of one number in `cluster.stats()`, for the tables of the core and of the modules. */

/** One number of `cluster.stats()`. */
export interface Metric {
  /** A counter starts at 0 and only increases. A gauge is a current value. */
  readonly kind: 'counter' | 'gauge';
  /** The unit in UCUM notation, as OpenTelemetry uses it: `By` for bytes, `ms`, or the counted thing in braces. */
  readonly unit: string;
  readonly help: string;
}

const unitOf = (of: string) => (of === 'By' || of === 'ms' ? of : `{${of}}`);

export function count(of: string, help: string): Metric & { readonly kind: 'counter' } {
  return { kind: 'counter', unit: unitOf(of), help };
}

export function gauge(of: string, help: string): Metric & { readonly kind: 'gauge' } {
  return { kind: 'gauge', unit: unitOf(of), help };
}

/** The names of one kind in a table. */
export type NameOf<Table, Kind> = {
  [Name in keyof Table]: Table[Name] extends { kind: Kind } ? Name : never;
}[keyof Table] &
  string;

type Prefixed<Tables> = {
  [Prefix in keyof Tables & string]: `${Prefix}.${keyof Tables[Prefix] & string}`;
}[keyof Tables & string];

/** Merges tables into one, whose names have the form `PREFIX.NAME`. */
export function prefixed<Tables extends Record<string, Record<string, Metric>>>(
  tables: Tables,
): Record<Prefixed<Tables>, Metric> {
  const entries = Object.entries(tables).flatMap(([prefix, table]) =>
    Object.entries(table).map(([name, metric]) => [`${prefix}.${name}`, metric]),
  );
  return Object.fromEntries(entries);
}
