import type { DashboardAccess } from '../../../src/dashboard/index.ts';
import { unescaped } from './listed.ts';
import type { Answer, Visitor } from './visitor.ts';

type Query = Record<string, string>;

export interface Visit {
  readonly query: Query;
  /** The action of the submitted form, if the answer isn't that to a link. */
  readonly action?: string;
  readonly answer: Answer;
}

/** The parameters whose values select other rows. Two addresses that differ only in other values count as one page. */
const selecting = ['page', 'id', 'view', 'do', 'state', 'group', 'consumer', 'key'];

/** Follows every link of the dashboard, and then submits every form. */
export class Crawler {
  readonly visits: Visit[] = [];
  readonly #seen = new Set<string>();
  readonly #visitor: Visitor;
  readonly #access: DashboardAccess;

  constructor(visitor: Visitor, access: DashboardAccess) {
    this.#visitor = visitor;
    this.#access = access;
  }

  async followLinks(...start: readonly Query[]): Promise<void> {
    const open = [...start];
    for (const query of open) {
      const identity = Object.keys(query)
        .sort()
        .map(name => (selecting.includes(name) ? `${name}=${query[name]}` : name));
      if (!this.#isNew(identity)) continue;

      const answer = await this.#visitor.get(query, this.#access);
      this.visits.push({ query, answer });
      const links = [...answer.text.matchAll(/href="(\?[^"]*)/g)].map(([, link]) => unescaped(link!).split('#')[0]!);
      // Filters can be combined in any number, and a few show the same rows.
      open.push(...[...links, ...redirectOf(answer)].map(queryOf).filter(next => !next.asset && !isCombination(next)));
    }
  }

  /** Submits one form of each action and page with every box ticked, also those that earlier forms lead to. */
  async submitForms(): Promise<void> {
    for (const {
      query: page,
      answer: { text },
    } of this.visits) {
      for (const [, attributes, content] of text.matchAll(/<form method="post"([^>]*)>(.*?)<\/form>/gs)) {
        const target = /action="([^"]*)"/.exec(attributes!)?.[1];
        const query = target === undefined ? page : queryOf(unescaped(target));
        const fields = fieldsOf(content!);
        const buttons = [...content!.matchAll(/<button[^>]* name="action"[^>]* value="([^"]*)"/g)].map(
          ([, name]) => name!,
        );

        for (const action of [...(fields.action?.slice(1) ?? []), ...buttons]) {
          if (!this.#isNew([action, query.page, fields.confirmed])) continue;

          const typed = fields.count ?? [];
          const answer = await this.#visitor.post(query, { ...fields, typed, action }, this.#access);
          this.visits.push({ query, action, answer });
          for (const next of redirectOf(answer).map(queryOf)) {
            this.visits.push({ query: next, action, answer: await this.#visitor.get(next, this.#access) });
          }
        }
      }
    }
  }

  #isNew(identity: readonly unknown[]): boolean {
    const { size } = this.#seen;
    return this.#seen.add(JSON.stringify(identity)).size > size;
  }
}

const queryOf = (link: string): Query => Object.fromEntries(new URLSearchParams(link.slice(link.indexOf('?'))));
const redirectOf = ({ headers }: Answer) => (headers.has('location') ? [headers.get('location')!] : []);
const isCombination = (query: Query) => query.page === 'jobs' && Object.keys(query).length > 3;

function fieldsOf(form: string): Record<string, string[]> {
  const fields: Record<string, string[]> = {};
  const inputs = form.matchAll(/<input[^>]*\sname="(\w+)"[^>]*\svalue="([^"]*)"/g);
  for (const [, name, value] of [...inputs, ...form.matchAll(/<textarea[^>]*\sname="(\w+)"[^>]*>([^<]*)/g)]) {
    (fields[name!] ??= []).push(unescaped(value!));
  }
  return fields;
}
