import { MikroOrmModule } from '@mikro-orm/nestjs';
import {
  Controller,
  Get,
  Injectable,
  Module,
  UseGuards,
  type CanActivate,
  type ExecutionContext,
} from '@nestjs/common';
import { HealthCheck, HealthCheckService, TerminusModule } from '@nestjs/terminus';
import { Jobs } from 'mikro-orm-jobs';
import { JobsHealth, JobsModule } from 'mikro-orm-jobs/nestjs';
import { JobsDashboard } from 'mikro-orm-jobs/nestjs/dashboard';
import assert from 'node:assert/strict';
import { Billing, charge, ofDatabase, Shipping } from './shop.js';
import { createApplication } from './version.js';

interface Request {
  readonly headers: Readonly<Record<string, string>>;
  user?: string;
}

@Injectable()
class AdminGuard implements CanActivate {
  canActivate(context: ExecutionContext): boolean {
    const request = context.switchToHttp().getRequest<Request>();
    request.user = request.headers['x-user'];
    return request.user !== undefined;
  }
}

@Controller('admin/jobs')
@UseGuards(AdminGuard)
class JobsPage extends JobsDashboard {
  accessOf(request: Request) {
    return { actor: request.user!, may: 'act', scopes: 'all' } as const;
  }
}

@Controller('health')
class HealthController {
  constructor(
    private readonly health: HealthCheckService,
    private readonly jobs: JobsHealth,
  ) {}

  @Get()
  @HealthCheck()
  check() {
    return this.health.check([() => this.jobs.check('jobs', { maxLag: '1ms' })]);
  }
}

@Module({
  imports: [MikroOrmModule.forRoot(ofDatabase), TerminusModule, JobsModule.forRoot({ executor: false })],
  controllers: [JobsPage, HealthController],
  providers: [Billing, Shipping],
})
class PagesModule {}

/** Dashboard and health, as a browser and a container see them. */
export async function checkPages(): Promise<void> {
  const app = await createApplication(PagesModule);
  await app.listen(0, '127.0.0.1');
  const url = await app.getUrl();
  const headers = { 'x-user': 'ann', 'sec-fetch-site': 'same-origin', connection: 'close' };
  await app.get(Jobs).submit(charge.create({ orderId: '' }, { id: 'to-cancel' }));

  assert.equal((await fetch(`${url}/admin/jobs`, { headers: { connection: 'close' } })).status, 403);
  const page = `${url}/admin/jobs?page=job&scope=&id=to-cancel`;
  assert.match(await (await fetch(page, { headers })).text(), /card\.charge/);
  const body = new URLSearchParams({ request: crypto.randomUUID(), action: 'cancel' });
  const cancelled = await fetch(page, { method: 'POST', body, headers, redirect: 'manual' });
  assert.equal(cancelled.status, 303, await cancelled.text());
  assert.equal((await app.get(Jobs).get('to-cancel'))!.state, 'cancelled');

  await app.get(Jobs).submit(charge.create({ orderId: '' }, { id: 'late' }));
  const health = await fetch(`${url}/health`, { headers });
  const { status, details } = (await health.json()) as { status: string; details: { jobs: { problem?: string } } };
  assert.deepEqual([health.status, status], [200, 'ok']);
  assert.match(details.jobs.problem ?? '', /queues whose lag exceeds maxLag/);
  await app.get(Jobs).cancel('late');
  await app.close();
}
