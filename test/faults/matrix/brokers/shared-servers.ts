interface Server {
  stop(): Promise<void>;
}

const started: Array<Promise<Server>> = [];

/** A server that starts when the first cell needs it, and serves all cells. */
export function sharedServer<S extends Server>(start: () => Promise<S>): () => Promise<S> {
  let server: Promise<S> | undefined;

  return () => {
    if (server === undefined) started.push((server = start()));
    return server;
  };
}

export async function stopSharedServers(): Promise<void> {
  await Promise.allSettled(started.map(async server => (await server).stop()));
}
