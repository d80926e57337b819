import {
  Controller,
  Injectable,
  UnauthorizedException,
  UseGuards,
  type CanActivate,
  type ExecutionContext,
} from '@nestjs/common';
import { JobsDashboard } from 'mikro-orm-jobs/nestjs/dashboard';
import type { IncomingMessage, ServerResponse } from 'node:http';

interface AdminRequest extends IncomingMessage {
  admin: string;
}

/** A stand-in for your authentication: the browser prompts for a user name and the password in `ADMIN_PASSWORD`. */
@Injectable()
export class AdminGuard implements CanActivate {
  canActivate(context: ExecutionContext): boolean {
    const http = context.switchToHttp();
    const request = http.getRequest<AdminRequest>();
    const [, credentials = ''] = (request.headers.authorization ?? '').split(' ');
    const [name, password] = Buffer.from(credentials, 'base64').toString().split(':');
    if (!name || !password || password !== process.env.ADMIN_PASSWORD) {
      http.getResponse<ServerResponse>().setHeader('WWW-Authenticate', 'Basic');
      throw new UnauthorizedException();
    }

    request.admin = name;
    return true;
  }
}

@Controller('admin/jobs')
@UseGuards(AdminGuard)
export class JobsPage extends JobsDashboard {
  override readonly options = { title: 'shop' };

  accessOf(request: AdminRequest) {
    return { actor: request.admin, may: 'act', scopes: 'all' } as const;
  }
}
