name: Bug report
description: Something does not work as the manual says. For a vulnerability, follow SECURITY.md instead.
body:
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
      description: Include the error code and the log lines, if there are any.
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: How can we reproduce it?
      description: A short program or the steps, with the options that you set.
    validations:
      required: true
  - type: input
    id: versions
    attributes:
      label: Versions
      description: Of isogossip on each member and client, the runtime or browser, and the platform.
    validations:
      required: true
  - type: textarea
    id: doctor
    attributes:
      label: Output of isogossip doctor --json
      description: >-
        If a cluster is running, run `npx isogossip doctor --json` as docs/operate/runbook.md describes.
        Remove the addresses and names that you do not want to publish, and never paste a cluster key.
      render: json
