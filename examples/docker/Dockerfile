FROM node:26-slim
WORKDIR /app
# Installs the tarball from `npm pack`, because isogossip is not on npm yet.
# If your service has a package.json, use COPY package*.json ./ and RUN npm ci --omit=dev
COPY isogossip-*.tgz ./
RUN npm install ./isogossip-*.tgz
COPY service.mjs ./
USER node
# Cluster traffic uses UDP and TCP on port 7946. Port 8080 serves HTTP.
EXPOSE 7946/udp 7946/tcp 8080/tcp
# Run node directly, not "npm start", so that the service receives SIGTERM.
CMD ["node", "service.mjs"]
