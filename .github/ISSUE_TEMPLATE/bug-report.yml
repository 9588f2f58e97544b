name: Bug report
description: Cairn does not work as documented.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: >
        Do not report a vulnerability here: SECURITY.md says how to report it privately.
        Issues are public, so never include a key or a join line.
        The bugs that are already known are listed in docs/internals/known-issues.md.
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
      description: Include the exact commands and messages. If data was lost or corrupted, say so first.
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: Steps to reproduce
      description: If you cannot reproduce the problem, describe what happened before it, such as an upgrade, a reboot or a disk failure.
  - type: input
    id: version
    attributes:
      label: Version and system
      description: The output of `cairn --version`, your Linux distribution, and how you installed Cairn.
    validations:
      required: true
  - type: textarea
    id: support-bundle
    attributes:
      label: Support archive
      description: >
        Run `sudo cairn support-bundle` on an affected machine, and attach the file that it writes.
        Review the file first, because it can contain host names, addresses and file names.
        If you cannot share it, paste the output of `cairn health` and `cairn status` instead.
    validations:
      required: true
