"""Deploys the bookstore to several machines with Docker Swarm or Kubernetes. Both mirror docker-compose.yaml."""
