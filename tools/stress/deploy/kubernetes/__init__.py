"""The Helm chart and its guide, on a Kubernetes cluster with four machines."""
