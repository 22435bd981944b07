"""The programs that the Jobs and the test of the Helm chart in deploy/helm/board run."""
