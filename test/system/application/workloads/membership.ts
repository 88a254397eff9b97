/** No healthy member is declared dead, and all member lists converge. */
import type { Application, Member, Workload } from '../application.js';
import { Unavailable } from '../operations.js';

export class Membership implements Workload {
  constructor(private readonly app: Application) {}

  member(member: Member): void {
    const { app } = this;
    const { cluster } = member;
    cluster.on('state', (event) => {
      const other = app.memberOf(event.member.id);
      app.log(`${member.name}: ${other?.name} is ${event.member.state}`);
      // A leaf adopts the list of its gateway, which may just have been cut off.
      const source = app.memberOf(cluster.self.via ?? cluster.id) ?? member;
      if (event.member.state === 'dead' && member.isHealthy && source.isHealthy && other?.isHealthy)
        app.fail(`${member.name} declared the healthy ${other.name} dead`);
    });
    member.repeat('membership', 1000, () => {
      const { ready, reasons } = cluster.health();
      if (!ready) throw new Unavailable(reasons.join('; '));
      // A leaf sees only servers.
      for (const other of cluster.self.via ? app.servers : app.members) {
        const state = other.cluster && cluster.member(other.cluster.id)?.state;
        const isListed = state === 'alive' || state === 'suspect';
        if (isListed !== other.isRunning) throw new Unavailable(`${other.name} is ${state ?? 'unknown'}`);
      }
    });
  }
}
