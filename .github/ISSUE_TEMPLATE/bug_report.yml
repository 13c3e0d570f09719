name: Bug report
description: Holdfast behaves differently from its documentation.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: Issues are public. Remove tokens, private keys and stored values from everything that you paste.
  - type: textarea
    id: behavior
    attributes:
      label: Expected and actual behavior
      description: Include the complete error message.
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: Steps to reproduce
      description: The commands or requests, and the Terraform configuration or node spec.
    validations:
      required: true
  - type: textarea
    id: versions
    attributes:
      label: Versions
      description: The output of `holdfast version` and, if you use it, `terraform version`.
      render: text
    validations:
      required: true
  - type: dropdown
    id: platform
    attributes:
      label: Platform
      options: [local, ssh, gce, nodes set up by hand]
  - type: textarea
    id: logs
    attributes:
      label: Status and logs
      description: The output of `holdfast status`, and the logs of the engine and the host agent from the time of the problem.
      render: text
