/** The order in which a test run starts its files. */
import { BaseSequencer, type TestSpecification } from 'vitest/node';

/**
 * @returns a sequencer that sorts as vitest does, but starts the named files first within their project, in the given
 * order. Projects stay contiguous, because a worker is reused only while the next file is of the same kind.
 */
export function first(names: readonly string[]): typeof BaseSequencer {
  return class extends BaseSequencer {
    override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
      const place = ({ moduleId }: TestSpecification) => {
        const at = names.findIndex((name) => moduleId.endsWith(`/${name}`));
        return at < 0 ? names.length : at;
      };
      const sorted = await super.sort(files);
      const projects = [...new Set(sorted.map(({ project }) => project))];
      return sorted.sort((a, b) => projects.indexOf(a.project) - projects.indexOf(b.project) || place(a) - place(b));
    }
  };
}
