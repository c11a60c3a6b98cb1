# Replaces the images of the shop by those that images.py builds.
services:
  web: { image: ./shop }
  migrate: { image: ./shop }
  db: { image: ./postgres }
  redis: { image: ./redis }

# Other tests run beside this one.
x-grudge: { patience: 4m }
