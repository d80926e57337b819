import { All, Inject, Req, Res, type OnModuleInit } from '@nestjs/common';
import { ModuleRef } from '@nestjs/core';
import { createDashboard, type Dashboard, type DashboardAccess, type DashboardOptions } from '../../dashboard/index.ts';
import type { NodeRequest, NodeResponse } from '../../dashboard/node-adapter.ts';
import { runnerIn } from '../jobs-runner.ts';

/** Those of `createDashboard()`. It knows the jobs and definitions of the application, its clock and its logger. */
export interface JobsDashboardOptions extends Partial<Omit<DashboardOptions, 'jobs' | 'clock'>> {
  /** That of the further ORM whose jobs it shows. @default the default ORM */
  readonly contextName?: string;
}

/**
 * The dashboard as a controller of yours, with your path, guards and interceptors, on Express or Fastify:
 *
 * ```ts
 * @Controller('admin/jobs')
 * @UseGuards(AdminGuard)
 * export class JobsPage extends JobsDashboard {
 *   accessOf(request: Request) {
 *     return { actor: request.user.email, may: 'act', scopes: 'all' } as const;
 *   }
 * }
 * ```
 */
export abstract class JobsDashboard implements OnModuleInit {
  /** Read once, when the application starts. */
  readonly options: JobsDashboardOptions = {};
  /** Injected into the property, so that your constructor needs no more than `super()`. */
  private readonly jobsModules!: ModuleRef;
  private jobsDashboard: Dashboard | undefined;

  /** What the person behind a request of Express or Fastify may see and do; null: nothing. */
  abstract accessOf(request: object): DashboardAccess | null | Promise<DashboardAccess | null>;

  /** @throws InvalidOptionError */
  onModuleInit(): void {
    this.jobsDashboard ??= this.makeJobsDashboard();
  }

  /** Answers each request of the controller's path. */
  async showJobs(request: object, response: object): Promise<void> {
    // Before the answer begins: what your method throws, Nest's filters answer.
    const access = await this.accessOf(request);
    // Nest calls no hooks of controllers that are made for each request.
    this.onModuleInit();

    await this.jobsDashboard!.node(request as NodeRequest, response as NodeResponse, access);
  }

  private makeJobsDashboard(): Dashboard {
    const { contextName, ...options } = this.options;

    return createDashboard({ ...runnerIn(this.jobsModules, contextName).ofDashboard, ...options });
  }
}

const { prototype } = JobsDashboard;
Inject(ModuleRef)(prototype, 'jobsModules');
All()(prototype, 'showJobs', Object.getOwnPropertyDescriptor(prototype, 'showJobs')!);
Req()(prototype, 'showJobs', 0);
Res()(prototype, 'showJobs', 1);
