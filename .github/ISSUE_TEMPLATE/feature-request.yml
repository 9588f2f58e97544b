name: Feature request
description: Suggest a new feature or an improvement.
labels: [enhancement]
body:
  - type: textarea
    id: problem
    attributes:
      label: What do you need to do?
      description: Describe the task, and why Cairn makes it hard or impossible today. Mention any workaround that you use.
    validations:
      required: true
  - type: textarea
    id: proposal
    attributes:
      label: What do you propose?
      description: If another storage system solves this well, name it.
  - type: textarea
    id: cluster
    attributes:
      label: Your cluster
      description: The number of servers and clients, the capacity, and the main workload.
