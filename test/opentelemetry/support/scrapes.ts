import { metrics } from '@opentelemetry/api';
import { PrometheusExporter, PrometheusSerializer } from '@opentelemetry/exporter-prometheus';
import { MeterProvider } from '@opentelemetry/sdk-metrics';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

export const hasPromtool = spawnSync('promtool', ['--version']).status === 0;

const rulesFile = path.resolve('docs/alert-rules.yml');

/** Records what Prometheus would scrape, once a minute, and evaluates the shipped rules on it with `promtool`. */
export class Scrapes {
  readonly #scrapes: Array<ReadonlyMap<string, string>> = [];
  #exporter: PrometheusExporter | null = null;
  #instance = '';

  /** Registers a new SDK, whose counters start from nothing, as in a new process. */
  addTarget(instance: string): void {
    this.#instance = instance;
    this.#exporter = new PrometheusExporter({ preventServerStart: true });
    metrics.setGlobalMeterProvider(new MeterProvider({ readers: [this.#exporter] }));
  }

  async removeTarget(): Promise<void> {
    await this.#exporter?.collect(); // A stopped executor is reported one last time, which would reach the next target.
    this.#exporter = null;
    metrics.disable();
  }

  async scrape(): Promise<void> {
    const collected = await this.#exporter?.collect();
    const text = collected === undefined ? '' : new PrometheusSerializer().serialize(collected.resourceMetrics);
    const samples = text
      .matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)
      .filter(([, name]) => !name!.endsWith('_bucket'))
      .map(([, name, labels = '', value]) => [`${name}{instance="${this.#instance}",${labels}}`, value!] as const);

    this.#scrapes.push(new Map(samples));
  }

  /** The result of a query after the last scrape: each series' labels, as Prometheus prints them, and its value. */
  query(expr: string): Record<string, number> {
    const folder = mkdtempSync(path.join(tmpdir(), 'promtool-'));
    const file = path.join(folder, 'test.yml');
    // `promtool` prints a result only if it differs from the expected one, which is empty here.
    const check = { expr, eval_time: `${this.#scrapes.length - 1}m`, exp_samples: [] };
    const test = { interval: '1m', input_series: this.#series(), promql_expr_test: [check] };
    writeFileSync(file, JSON.stringify({ rule_files: [rulesFile], evaluation_interval: '1m', tests: [test] }));
    const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], { encoding: 'utf8' });
    rmSync(folder, { recursive: true });

    const got = /^\s*got: ?(.+)/m.exec(stdout + stderr)?.[1] ?? '';
    if (status !== 0 && got === '') throw new Error(`promtool failed: ${stdout}${stderr}`);
    return Object.fromEntries(got.matchAll(/\{(.*?)\} ([^,\s]+)/g).map(([, labels, value]) => [labels, Number(value)]));
  }

  /** The alerts that have fired within the given time before the last scrape, each with its own labels' values. */
  fired(within = '1d'): string[] {
    const series = this.query(
      `group without (alertstate, severity) (max_over_time(ALERTS{alertstate="firing"}[${within}]))`,
    );
    const valuesOf = (labels: string) => [...labels.matchAll(/="(.*?)"/g)].map(([, value]) => value).join(' ');

    return Object.keys(series).map(valuesOf).sort();
  }

  /** Prometheus marks a series as stale in the first scrape that lacks it. */
  #series(): object[] {
    return [...new Set(this.#scrapes.flatMap(scrape => [...scrape.keys()]))].map(series => ({
      series,
      values: this.#scrapes
        .map((scrape, index) => scrape.get(series) ?? (this.#scrapes[index - 1]?.has(series) ? 'stale' : '_'))
        .join(' '),
    }));
  }
}
