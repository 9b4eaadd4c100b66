"""Deploys the services of docker-compose.yaml to several machines, with Docker Swarm or Kubernetes."""
