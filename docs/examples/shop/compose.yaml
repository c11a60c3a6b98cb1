name: shop

x-app: &app
  build: .
  image: shop
  environment:
    DATABASE_URL: postgresql://postgres:only-an-example@db/postgres
    REDIS_URL: redis://redis
    # Any of retry, lock and message, with commas.
    MISTAKES: ${MISTAKES-retry,lock,message}

services:
  web:
    <<: *app
    expose: [8000]
    deploy:
      replicas: 2
    restart: always
    depends_on:
      migrate: { condition: service_completed_successfully }
      redis: { condition: service_healthy }

  migrate:
    <<: *app
    command: python3 app.py migrate
    restart: on-failure
    depends_on:
      db: { condition: service_healthy }

  db:
    image: postgres:16
    environment:
      POSTGRES_PASSWORD: only-an-example
    # If PostgreSQL is killed while it creates one of its lock files, it refuses to start until that is removed.
    entrypoint: sh -c 'rm -f $$PGDATA/postmaster.pid; exec docker-entrypoint.sh postgres'
    tmpfs: /var/run/postgresql
    volumes: [db:/var/lib/postgresql/data]
    expose: [5432]
    restart: always
    healthcheck:
      test: [CMD, pg_isready]

  redis:
    image: redis:7
    command: redis-server --appendonly yes --appendfsync always --protected-mode no
    restart: always
    healthcheck:
      test: [CMD, redis-cli, ping]

volumes:
  db:

x-grudge:
  clients: [web]
  python: plan.py
  # The application is on trial here, and not what its databases do with a broken disk.
  tolerates: [partition, packets, reset, pause, kill]
