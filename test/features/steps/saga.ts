import type { RegisteredHandler } from '../../../src/core/attempts/handler.ts';
import { defineWorkflow, type SubmissionOptions } from '../../../src/index.ts';
import { flow, type Flow } from './flow.ts';
import type { Em, StepWorld } from './support.ts';

export const once = { maxAttempts: 1 };

/** Runs the job `j`, a workflow with three attempts. */
export class Saga {
  handler!: RegisteredHandler<Em>;
  /** The errors of its failed attempts. */
  errors: unknown[] = [];
  /** The seconds between its attempts. */
  delays: number[] = [];
  readonly #world: StepWorld;

  constructor(world: StepWorld) {
    this.#world = world;
  }

  async submit(handle: (job: Flow) => unknown, options: SubmissionOptions = {}): Promise<void> {
    const { name, steps, signals } = flow;
    const definition = defineWorkflow<null>()({
      name,
      steps,
      signals,
      maxAttempts: 3,
      retry: { base: '1s', jitter: 0 },
    });

    [this.errors, this.delays] = [[], []];
    this.handler = this.#world.jobs.handler(definition, async job => void (await handle(job)));
    await this.#world.jobs.submit(definition.create(null, { id: 'j', ...options }));
  }

  /** @returns the job's final state */
  async run(handle: (job: Flow) => unknown, options?: SubmissionOptions): Promise<string | undefined> {
    await this.submit(handle, options);
    return this.finish();
  }

  async resurrect(): Promise<string | undefined> {
    await this.#world.jobs.resurrect('j');
    return this.finish();
  }

  /** Runs each attempt when it is due. */
  async finish(): Promise<string | undefined> {
    const { nextDueAt, errors } = await this.#world.drain(this.handler);
    this.errors.push(...errors.map(({ error }) => error));
    if (nextDueAt === null) return this.#world.stateOf('j');

    const ms = nextDueAt.getTime() - this.#world.clock.now() / 1000;
    this.#world.clock.advance(ms);
    this.delays.push(ms / 1000);
    return this.finish();
  }
}
