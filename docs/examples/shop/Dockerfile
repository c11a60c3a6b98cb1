FROM python:3.12-slim
RUN pip install --no-cache-dir flask psycopg2-binary redis waitress
WORKDIR /app
COPY app.py .
USER nobody
CMD ["python3", "app.py"]
