# Interchangeable replicas, without stable names.
apiVersion: v1
kind: Service
metadata:
  name: shop-members
spec:
  # A headless service: its name resolves to the address of every pod.
  clusterIP: None
  # Lets members find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    app: shop
  ports:
    - name: members-udp
      protocol: UDP
      port: 8000
    - name: members-tcp
      protocol: TCP
      port: 8000
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 3
  selector:
    matchLabels:
      app: shop
  template:
    metadata:
      labels:
        app: shop
    spec:
      # Longer than preStop (5 s) plus the 25 s that a leaving member waits for work in flight.
      terminationGracePeriodSeconds: 40
      containers:
        - name: shop
          image: registry.example/shop:1
          ports:
            - name: members-udp
              protocol: UDP
              containerPort: 8000
            - name: members-tcp
              protocol: TCP
              containerPort: 8000
            - name: http
              containerPort: 8080
          env:
            - name: ADVERTISE
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: SEEDS
              value: shop-members:8000
            - name: CLUSTER_NAME
              value: shop-production
            - name: KEY_FILE
              value: /run/secrets/shop/cluster-key
          volumeMounts:
            - name: key
              mountPath: /run/secrets/shop
              readOnly: true
          readinessProbe:
            httpGet:
              path: /health/ready
              port: http
            periodSeconds: 5
          livenessProbe:
            httpGet:
              path: /health/live
              port: http
          lifecycle:
            preStop:
              # Requests keep arriving briefly after termination starts. SIGTERM follows this pause.
              sleep:
                seconds: 5
      volumes:
        - name: key
          secret:
            secretName: shop-cluster-key
