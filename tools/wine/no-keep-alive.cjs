/** Wine 8 fails each connect with TCP keep-alive. */
require('node:net').Socket.prototype.setKeepAlive = function () {
  return this;
};
