import { context, metrics, propagation, trace, type Attributes, type Span } from '@opentelemetry/api';
import {
  AggregationTemporality,
  InMemoryMetricExporter,
  MeterProvider,
  PeriodicExportingMetricReader,
} from '@opentelemetry/sdk-metrics';
import {
  InMemorySpanExporter,
  SimpleSpanProcessor,
  type ReadableSpan,
  type Sampler,
  type SpanProcessor,
  type TracerProvider,
} from '@opentelemetry/sdk-trace';
import { registerTracing } from './register-tracing.ts';

/** The real SDK, registered for the process, with in-memory exporters. */
export class Recording {
  readonly #exporter = new InMemorySpanExporter();
  readonly #counter = new StartCounter();
  readonly #metrics = new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE);
  readonly #tracers: TracerProvider;
  readonly #meters: MeterProvider;

  constructor(options: { readonly sampler?: Sampler } = {}) {
    this.#tracers = registerTracing({
      ...options,
      spanProcessors: [this.#counter, new SimpleSpanProcessor({ exporter: this.#exporter })],
    });
    const reader = new PeriodicExportingMetricReader({ exporter: this.#metrics, exportIntervalMillis: 3_600_000 });
    this.#meters = new MeterProvider({ readers: [reader] });
    metrics.setGlobalMeterProvider(this.#meters);
  }

  /** The ended spans, in start order. */
  get spans(): readonly ReadableSpan[] {
    const started = ({ startTime: [seconds, nanos] }: ReadableSpan) => seconds * 1e9 + nanos;
    return this.#exporter.getFinishedSpans().toSorted((a, b) => started(a) - started(b));
  }

  /** The number of spans that were started and not ended, or ended twice. */
  get unbalanced(): number {
    return this.#counter.open;
  }

  named(name: string): ReadableSpan[] {
    return this.spans.filter(span => span.name === name);
  }

  /** The one span of this name. */
  one(name: string): ReadableSpan {
    const found = this.named(name);
    if (found.length !== 1) {
      throw new Error(
        `${found.length} spans are named "${name}"; there are ${this.spans.map(span => span.name).join(', ')}`,
      );
    }
    return found[0]!;
  }

  /** Runs an application request, as HTTP server instrumentation does. */
  async request<T>(name: string, work: (span: Span) => Promise<T>): Promise<T> {
    return trace.getTracer('host').startActiveSpan(name, async span => {
      try {
        return await work(span);
      } finally {
        span.end();
      }
    });
  }

  /** The current metrics by name: each series' value, or a histogram's count. */
  async metrics(): Promise<Record<string, Array<{ attributes: Attributes; value: number }>>> {
    this.#metrics.reset();
    await this.#meters.forceFlush();
    const found = this.#metrics.getMetrics().flatMap(({ scopeMetrics }) => scopeMetrics.flatMap(each => each.metrics));

    return Object.fromEntries(
      found.map(({ descriptor, dataPoints }) => [
        descriptor.name,
        dataPoints.map(({ attributes, value }) => ({
          attributes,
          value: typeof value === 'number' ? value : value.count,
        })),
      ]),
    );
  }

  async end(): Promise<void> {
    await this.#tracers.shutdown();
    await this.#meters.shutdown();
    for (const api of [trace, metrics, context, propagation]) api.disable();
  }
}

class StartCounter implements SpanProcessor {
  open = 0;

  onStart(): void {
    this.open++;
  }

  onEnd(): void {
    this.open--;
  }

  async forceFlush(): Promise<void> {}

  async shutdown(): Promise<void> {}
}

/** A span's parent and links. */
export function placeOf(span: ReadableSpan): { readonly parent: string | undefined; readonly links: string[] } {
  return { parent: span.parentSpanContext?.spanId, links: span.links.map(({ context }) => context.spanId) };
}
