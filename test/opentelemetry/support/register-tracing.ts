import { context, propagation, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { CompositePropagator, W3CBaggagePropagator, W3CTraceContextPropagator } from '@opentelemetry/core';
import { TracerProvider, type TracerProviderOptions } from '@opentelemetry/sdk-trace';

/** Registers the SDK for the process, with the context manager and the propagators that `NodeSDK` uses by default. */
export function registerTracing(options: TracerProviderOptions): TracerProvider {
  const provider = new TracerProvider(options);
  const propagators = [new W3CTraceContextPropagator(), new W3CBaggagePropagator()];

  trace.setGlobalTracerProvider(provider);
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  propagation.setGlobalPropagator(new CompositePropagator({ propagators }));

  return provider;
}
