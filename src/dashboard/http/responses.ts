import type { Html } from '../html.ts';
import { assetNamed } from '../asset-registry.ts';

/** Headers for every response. The content is private to one user and must not leak to other sites. */
const commonHeaders = {
  'x-content-type-options': 'nosniff',
  'x-robots-tag': 'noindex',
  // With `no-referrer`, browsers would submit the dashboard's forms with `Origin: null`.
  'referrer-policy': 'same-origin',
} as const;

export function pageResponse(page: Html, nonce: string, status = 200): Response {
  return new Response(page.toString(), {
    status,
    headers: {
      ...commonHeaders,
      'content-type': 'text/html; charset=utf-8',
      'cache-control': 'no-store',
      'content-security-policy': contentSecurityPolicy(nonce),
    },
  });
}

/** @param to a URL relative to the request's */
export function redirectTo(to: string): Response {
  return new Response(null, { status: 303, headers: { ...commonHeaders, 'cache-control': 'no-store', location: to } });
}

export function assetResponse(name: string): Response {
  const asset = assetNamed(name);
  if (asset === undefined) {
    return new Response('File not found.', { status: 404, headers: commonHeaders });
  }

  return new Response(asset.text, {
    headers: { ...commonHeaders, 'content-type': asset.type, 'cache-control': 'private, max-age=31536000, immutable' },
  });
}

function contentSecurityPolicy(nonce: string): string {
  return [
    "default-src 'none'",
    `script-src 'nonce-${nonce}'`,
    `style-src 'nonce-${nonce}'`,
    "img-src 'self'",
    "connect-src 'self'",
    "form-action 'self'",
    "frame-ancestors 'none'",
    "base-uri 'none'",
  ].join('; ');
}
