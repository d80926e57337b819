import { All, Inject, Req, Res, SetMetadata, type OnModuleInit } from '@nestjs/common';
import { ModuleRef } from '@nestjs/core';
import { createDashboard, type Dashboard, type DashboardAccess, type DashboardOptions } from '../../dashboard/index.ts';
import type { NodeRequest, NodeResponse } from '../../dashboard/http/node-adapter.ts';
import { runnerIn } from '../jobs-runner.ts';

/** The options of `createDashboard()`. `JobsModule` supplies `jobs`, the definitions, the clock and the logger. */
export interface JobsDashboardOptions extends Partial<Omit<DashboardOptions, 'jobs' | 'clock'>> {
  /** The `contextName` of the ORM whose jobs the dashboard shows. @default the default ORM */
  readonly contextName?: string;
}

/**
 * A base class that serves the dashboard from your own controller, with your path, guards and interceptors, on Express
 * or Fastify:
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
  /** The dashboard's options. Read once, when the application starts. */
  readonly options: JobsDashboardOptions = {};
  /** Uses property injection, so that a subclass constructor only has to call `super()`. */
  private readonly jobsModules!: ModuleRef;
  private jobsDashboard: Dashboard | undefined;

  /** Returns what the user of this Express or Fastify request may see and do, or null to deny access. */
  abstract accessOf(request: object): DashboardAccess | null | Promise<DashboardAccess | null>;

  /** @throws InvalidOptionError */
  onModuleInit(): void {
    this.jobsDashboard ??= this.makeJobsDashboard();
  }

  /** Handles every request to the controller's path. */
  async showJobs(request: object, response: object): Promise<void> {
    // Called before the response starts, so that Nest's exception filters handle anything it throws.
    const access = await this.accessOf(request);
    // Nest doesn't call lifecycle hooks on request-scoped controllers.
    this.onModuleInit();

    await this.jobsDashboard!.node(request as NodeRequest, response as NodeResponse, access);
  }

  private makeJobsDashboard(): Dashboard {
    const { contextName, ...options } = this.options;

    return createDashboard({ ...runnerIn(this.jobsModules, contextName).dashboardOptions, ...options });
  }
}

const { prototype } = JobsDashboard;
const showJobs = Object.getOwnPropertyDescriptor(prototype, 'showJobs')!;
Inject(ModuleRef)(prototype, 'jobsModules');
All()(prototype, 'showJobs', showJobs);
// This is what `@ApiExcludeEndpoint()` stores. It can't be imported, because `@nestjs/swagger` may not be installed.
SetMetadata('swagger/apiExcludeEndpoint', { disable: true })(prototype, 'showJobs', showJobs);
Req()(prototype, 'showJobs', 0);
Res()(prototype, 'showJobs', 1);
