contact_links:
  - name: Security vulnerability
    url: https://github.com/holdfastdb/terraform-provider-holdfast/security/advisories/new
    about: Report a vulnerability privately, not in an issue.
