name: Release

# A version tag produces a checked tarball. A maintainer publishes it; see CONTRIBUTING.md.
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  pack:
    needs: ci
    runs-on: ubuntu-latest
    timeout-minutes: 30
    container:
      image: node:26-bookworm
      options: --init
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: The tag names the version of package.json
        run: test "$GITHUB_REF_NAME" = "v$(node -p "require('./package.json').version")"
      - run: npm ci
      - run: npm run release | tee "$RUNNER_TEMP/release.log"
      - name: No check was skipped
        run: grep '^ready' "$RUNNER_TEMP/release.log"
      - uses: actions/upload-artifact@v7
        with:
          name: package
          path: isogossip-*.tgz
          if-no-files-found: error
